package page

import (
	"bytes"
	"cmp"
	"embed"
	"html/template"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/internal/report/history"
)

//go:embed *.html
var files embed.FS

var templates = template.Must(template.New("").Funcs(template.FuncMap{
	"text": textOf, "name": nameOf, "stamp": stamp, "iso": iso, "seconds": seconds, "count": count, "join": strings.Join,
	"orNobody": orNobody, "down": history.DownText, "failed": failed,
}).ParseFS(files, "*.html"))

// next returns the edition after e, which may be nil, for a view. It renders only the parts that have changed.
func (e *edition) next(v *View) *edition {
	if e == nil {
		e = &edition{}
	}
	n := &edition{number: e.number + 1, made: time.Now(), node: v.Local.Node, removed: e.removed}
	rows := rowsOf(v)
	for i, s := range sectionsOf(v, rows, n.made) {
		var before piece
		if i < len(e.sections) {
			before = e.sections[i]
		}
		n.sections = append(n.sections, n.render(before, s.name, s.name, s.data))
	}
	n.renderRows(e.rows, rows)
	return n
}

// renderRows adds the rows of the addresses, given those of the edition before.
func (e *edition) renderRows(before []piece, rows []row) {
	known := make(map[string]piece, len(before))
	for _, p := range before {
		known[p.id] = p
	}
	e.rows = make([]piece, 0, len(rows))
	for _, r := range rows {
		p := e.render(known[r.ID], r.ID, "row", r)
		p.order = r.Order()
		e.rows = append(e.rows, p)
		delete(known, r.ID)
	}
	if len(known) > 0 {
		e.removed = e.number
	}
	slices.SortFunc(e.rows, func(a, b piece) int { return cmp.Compare(a.order, b.order) })
}

// render returns the piece for data, which is before if the data is unchanged.
func (e *edition) render(before piece, id, name string, data any) piece {
	if reflect.DeepEqual(before.data, data) {
		return before
	}
	p := piece{id: id, data: data, html: lineBreak.Replace(string(execute(name, data))), since: e.number}
	if p.html == before.html {
		p.since = before.since
	}
	return p
}

// execute renders a template.
func execute(name string, data any) []byte {
	var b bytes.Buffer
	if err := templates.ExecuteTemplate(&b, name, data); err != nil {
		panic(err) // a template names a field that does not exist: the tests render all
	}
	return b.Bytes()
}

// lineBreak joins lines, as an event needs it. textOf has removed the line breaks of untrusted text.
var lineBreak = strings.NewReplacer("\n", " ", "\r", " ")

// document is the whole page. Rows that do not match the query are hidden, not left out, so
// that a script can show them.
func document(e *edition, version, query string) []byte {
	d := struct {
		Version, Query string
		Node           string
		Sections       map[string]template.HTML
		Rows           []template.HTML
		Matches        int
	}{Version: version, Query: query, Node: textOf(e.node).Short, Sections: map[string]template.HTML{}}
	for _, s := range e.sections {
		d.Sections[s.id] = template.HTML(s.html) // rendered by a template already, as are the rows
	}
	words := strings.Fields(strings.ToLower(query))
	for _, r := range e.rows {
		html := r.html
		if matches(html, words) {
			d.Matches++
		} else {
			html = strings.Replace(html, "<tr", "<tr hidden", 1)
		}
		d.Rows = append(d.Rows, template.HTML(html))
	}
	return execute("page.html", d)
}
