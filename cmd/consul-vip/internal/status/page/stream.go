package page

import (
	"bytes"
	"cmp"
	"net/http"
	"time"
)

const (
	// maxStreams is how many pages may keep themselves current at once. Each costs a
	// connection and a goroutine. More people than that hardly look at one agent; their pages
	// load themselves again instead.
	maxStreams = 50
	// writeTimeout is how long a client may take to receive an event. Its buffers take some
	// hundred kilobytes at once, so only a client that has stopped reading takes longer.
	writeTimeout = 5 * time.Second
)

// serveEvents sends what changes on the page until the client goes, as server-sent events
// (https://html.spec.whatwg.org/multipage/server-sent-events.html). The client says which
// edition it has. There is one every second, which also keeps proxies from closing the
// connection.
func (p *Page) serveEvents(w http.ResponseWriter, r *http.Request) {
	protect(w.Header())
	if r.Method == http.MethodHead {
		return // nothing is sent, so nothing would tell that the client has gone
	}
	select {
	case p.streams <- struct{}{}:
		defer func() { <-p.streams }()
	default:
		unavailable(w, "too many pages follow this agent")
		return
	}
	e, err := p.editions.recent(r.Context())
	if err != nil {
		unavailable(w, "no status: "+err.Error())
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // else nginx keeps events back
	// A browser that connects again sends the last ID, and the address as it was at first.
	has := p.editions.numberOf(cmp.Or(r.Header.Get("Last-Event-ID"), r.FormValue("from")))
	for {
		if send(w, p.event(e, has)) != nil || !e.outlive(r.Context()) {
			return // the client has gone, or reads nothing
		}
		has = e.number
		if e, err = p.editions.after(r.Context(), e); err != nil {
			return // the page says that it is not current any more
		}
	}
}

// send writes an event. The client has some seconds to receive it, however long the server
// lets other answers take.
func send(w http.ResponseWriter, event []byte) error {
	client := http.NewResponseController(w)
	// The server would also take the end of its timeout for reading for the client's end.
	if err := client.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	if err := client.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	if _, err := w.Write(event); err != nil {
		return err
	}
	return client.Flush()
}

// event is what a client needs that has the edition with this number; 0: it has none. The
// last message has the ID, so that a client that lost some of them gets all again.
func (p *Page) event(e *edition, has uint64) []byte {
	var b bytes.Buffer
	writeMessage(&b, "sections", e.sections, has)
	if e.removed > has || has == 0 {
		b.WriteString("event: present\ndata:")
		for _, row := range e.rows {
			b.WriteString(" " + row.id)
		}
		b.WriteString("\n\n")
	}
	writeMessage(&b, "rows", e.rows, has)
	version := p.editions.version(e)
	b.WriteString("event: edition\nid: " + version + "\nretry: 1000\ndata: " + version + "\n\n")
	return b.Bytes()
}

// writeMessage writes the pieces that are newer than an edition, each in a line.
func writeMessage(b *bytes.Buffer, name string, pieces []piece, has uint64) {
	written := false
	for _, p := range pieces {
		if p.since <= has {
			continue
		}
		if !written {
			b.WriteString("event: " + name + "\n")
			written = true
		}
		b.WriteString("data: " + p.html + "\n")
	}
	if written {
		b.WriteString("\n")
	}
}
