//go:build linux

package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/internal/cli/probe"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
)

// showProbe prints the results, as a table or as JSON.
func showProbe(out io.Writer, asJSON, compared bool, results []probe.Result) error {
	if asJSON {
		return printJSON(out, probeRows(results))
	}
	_, err := io.WriteString(out, probeTable(compared, results))
	return err
}

// probeRow is a result as JSON.
type probeRow struct {
	Address   string         `json:"address"`
	Interface string         `json:"interface,omitempty"`
	Problems  []string       `json:"problems"`
	State     string         `json:"state,omitempty"` // of the lock in Consul, as "consul-vip status" gives it
	Node      string         `json:"node,omitempty"`  // that has the lock
	Stations  []probeStation `json:"stations"`
	Neighbor  string         `json:"neighbor,omitempty"` // the MAC to which this host sends packets
	Error     string         `json:"error,omitempty"`
}

// probeStation is a station that has the address, as JSON.
type probeStation struct {
	MAC    string  `json:"mac"`
	Node   string  `json:"node,omitempty"`
	Millis float64 `json:"milliseconds"`
	Direct bool    `json:"direct"`
	Here   bool    `json:"here"`
}

func probeRows(results []probe.Result) []probeRow {
	rows := []probeRow{}
	for _, r := range results {
		row := probeRow{
			Address: r.Addr.String(), Interface: r.Interface, Problems: problems(r), State: r.Status, Node: r.Node,
			Stations: []probeStation{}, Neighbor: r.Neighbor.String(), Error: printable.Error(r.Err),
		}
		for _, s := range r.Stations {
			row.Stations = append(row.Stations, probeStation{s.MAC.String(), s.Node, millis(s.Delay), s.Direct, s.Here})
		}
		rows = append(rows, row)
	}
	return rows
}

func millis(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

func probeTable(compared bool, results []probe.Result) string {
	var rows [][]string
	for _, r := range results {
		stations := r.Stations
		if len(stations) == 0 {
			stations = []probe.Station{{}} // one line all the same
		}
		for i, s := range stations {
			first := []string{r.Addr.String(), r.Interface}
			station := []string{s.MAC.String(), delay(s), note(r, s, i == 0)}
			if compared {
				result := cmp.Or(strings.Join(problems(r), ", "), "ok")
				first = []string{r.Addr.String(), result, r.Status, r.Node}
				station = append([]string{s.Node}, station...)
			}
			if i > 0 {
				first = slices.Repeat([]string{" "}, len(first)) // it is the same address
			}
			rows = append(rows, append(first, station...))
		}
	}
	if compared {
		return tableText("ADDRESS\tRESULT\tLOCK\tNODE\tANSWERED BY\tMAC\tDELAY\tNOTE", rows)
	}
	return tableText("ADDRESS\tINTERFACE\tMAC\tDELAY\tNOTE", rows)
}

// problems names the problems of an address. It never returns nil.
func problems(r probe.Result) []string {
	texts := []string{}
	for _, p := range r.Problems {
		texts = append(texts, string(p))
	}
	return texts
}

// delay is how long the answer took.
func delay(s probe.Station) string {
	if s.MAC == nil || s.Here {
		return ""
	}
	return fmt.Sprintf("%.2f ms", millis(s.Delay))
}

// note explains a line of the table; first: it is the first of its address.
func note(r probe.Result, s probe.Station, first bool) string {
	var notes []string
	switch {
	case r.Err != nil:
		notes = append(notes, r.Err.Error())
	case s.MAC == nil && r.Status == "":
		notes = append(notes, "nobody answers")
	case s.Here:
		notes = append(notes, "this host")
	case s.MAC != nil && !s.Direct:
		notes = append(notes, "silent when asked directly: another device may have answered for it")
	}
	if first && slices.Contains(r.Problems, probe.WrongNeighbor) {
		notes = append(notes, "this host sends to "+r.Neighbor.String())
	}
	return strings.Join(notes, "; ")
}
