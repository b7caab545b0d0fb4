package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/mattn/go-isatty"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/internal/printable"
	"github.com/consul-vip/consul-vip/lease/operator"
	"github.com/consul-vip/consul-vip/lease/state"
)

// Terminal control sequences (ECMA-48): clearScreen also moves the cursor to the
// top left; the others set the colour of the text that follows.
const (
	clearScreen = "\x1b[2J\x1b[H"
	red         = "\x1b[31m"
	green       = "\x1b[32m"
	yellow      = "\x1b[33m"
	plain       = "\x1b[0m"
)

// display prints one status after another. It is not safe for concurrent use.
type display struct {
	out    io.Writer
	prefix string
	json   bool
	watch  bool // expect more than one call of show

	terminal bool // out understands control sequences
	colour   bool // use those for colours
	shown    bool // show has been called
}

func newDisplay(out io.Writer, f *statusFlags) *display {
	d := &display{out: out, prefix: f.prefix, json: f.json, watch: f.watch}
	file, ok := out.(*os.File)
	d.terminal = ok && isatty.IsTerminal(file.Fd()) && os.Getenv("TERM") != "dumb"
	d.colour = d.terminal && os.Getenv("NO_COLOR") == "" // https://no-color.org
	return d
}

// show prints rows in a single Write, so that a terminal never shows half of them.
func (d *display) show(rows []operator.Status) error {
	var b bytes.Buffer
	switch {
	case d.json && d.watch:
		return json.NewEncoder(printable.Writer(d.out)).Encode(rows)
	case d.json:
		return printJSON(printable.Writer(d.out), rows)
	case d.watch && d.terminal:
		b.WriteString(clearScreen)
	case d.shown:
		b.WriteString("\n")
	}
	d.writeTable(&b, rows)
	d.shown = true
	_, err := d.out.Write(b.Bytes())
	return err
}

// showIgnored prints the tags that the members ignore. The JSON is a list of addresses, and has no place for them.
func (d *display) showIgnored(keys *state.State) error {
	if d.json {
		return nil
	}
	var rows [][]string
	for _, node := range slices.Sorted(maps.Keys(keys.Members)) {
		pools := peer.PoolsOf(keys, node)
		for _, i := range pools.Ignored {
			rows = append(rows, []string{i.Tag, i.Service, node, i.Reason})
		}
		if pools.MoreIgnored > 0 {
			rows = append(rows, []string{fmt.Sprintf("(%d more)", pools.MoreIgnored), "", node, "status -local on that node lists all"})
		}
	}
	var b bytes.Buffer
	writeRows(&b, "IGNORED TAG\tSERVICE\tNODE\tREASON", rows)
	_, err := b.WriteTo(d.out)
	return err
}

// printJSON prints v, indented, in a single Write.
func printJSON(out io.Writer, v any) error {
	enc := json.NewEncoder(out)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

func (d *display) writeTable(b *bytes.Buffer, rows []operator.Status) {
	if len(rows) == 0 {
		fmt.Fprintf(b, "No addresses below %s/ in Consul's KV store.\n", d.prefix)
		return
	}
	// The columns of groups and services are there only if there is one, and move no other but the note.
	head := "VIP\tSTATE\tNODE\tINTERFACE\tMAC\tSINCE\tSESSION\tMEMBERS"
	grouped := slices.ContainsFunc(rows, func(r operator.Status) bool { return r.Group != "" })
	asked := slices.ContainsFunc(rows, func(r operator.Status) bool { return r.Service != "" })
	if grouped {
		head += "\tGROUP"
	}
	if asked {
		head += "\tSERVICE"
	}
	var all [][]string
	for _, r := range rows {
		owner := peer.DecodeOwner(r.Owner)
		cells := []string{r.VIP, r.State, r.Node, owner.Interface, owner.MAC, timeText(r.Since), r.Session, members(r.Members)}
		if grouped {
			cells = append(cells, r.Group)
		}
		if asked {
			cells = append(cells, r.Service)
		}
		all = append(all, append(cells, r.Note))
	}
	d.writeLines(b, tableText(head+"\tNOTE", all), rows)
}

// tableText aligns rows below a head, whose cells are separated by tabs. The last cell of a row
// is a note, which may be empty.
func tableText(head string, rows [][]string) string {
	var text bytes.Buffer
	t := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, head)
	for _, row := range rows {
		last := len(row) - 1
		for _, cell := range row[:last] {
			fmt.Fprint(t, cmp.Or(printable.Line(cell), "-"), "\t")
		}
		fmt.Fprintln(t, printable.Line(row[last]))
	}
	_ = t.Flush() // cannot fail: text is a buffer
	return text.String()
}

func timeText(t *time.Time) string {
	if t == nil {
		return ""
	}
	return t.Format(time.RFC3339)
}

// writeLines copies the table and colours the states. Colours come after the
// layout of the columns, because a tabwriter counts control sequences as text.
func (d *display) writeLines(b *bytes.Buffer, table string, rows []operator.Status) {
	lines := strings.SplitAfter(table, "\n")
	column := strings.Index(lines[0], "STATE")
	b.WriteString(lines[0])
	for i, r := range rows {
		line := strings.TrimRight(lines[i+1], " \n") + "\n"
		if d.colour {
			begin := len(string([]rune(line)[:column])) // a tabwriter counts characters
			end := begin + len(r.State)
			line = line[:begin] + colourOf(r.State) + line[begin:end] + plain + line[end:]
		}
		b.WriteString(line)
	}
}

func colourOf(status string) string {
	switch status {
	case state.StatusHeld:
		return green
	case state.StatusForeign:
		return yellow
	}
	return red
}

// members lists the members with their priorities: h1:100 h2:100(drained) h3:100(not fit).
func members(list []operator.MemberStatus) string {
	var texts []string
	for _, m := range list {
		text := fmt.Sprintf("%s:%d", m.Node, m.Priority)
		if m.Drained {
			text += "(drained)"
		}
		if m.Unfit != "" {
			text += "(not fit)"
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, " ")
}
