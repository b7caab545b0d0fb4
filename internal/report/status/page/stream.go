package page

import (
	"bufio"
	"cmp"
	"net/http"
	"time"

	"github.com/consul-vip/consul-vip/internal/report/status"
)

const (
	// maxStreams limits the event streams, which each cost a connection and a goroutine. Further pages reload
	// instead.
	maxStreams = 50
	// writeTimeout limits the write of an event. Only a client that has stopped reading, or nearly so, reaches it.
	writeTimeout = 5 * time.Second
)

// serveEvents streams the changes since the client's edition as server-sent events
// (https://html.spec.whatwg.org/multipage/server-sent-events.html). An event every second keeps proxies from
// closing the connection.
func (p *Page) serveEvents(w http.ResponseWriter, r *http.Request) {
	protect(w.Header())
	if r.Method == http.MethodHead {
		return // without a write, a disconnect would go unnoticed
	}
	select {
	case p.streams <- struct{}{}:
		defer func() { <-p.streams }()
	default:
		status.Unavailable(w, "too many pages follow this agent")
		return
	}
	var e *edition
	p.starts.Take(w, r, func() { e = p.start(w, r) })
	for e != nil && e.outlive(r.Context()) {
		next, err := p.editions.after(r.Context(), e)
		if err != nil || p.send(w, next, e.number) != nil {
			return // the page says that it is not current any more
		}
		e = next
	}
}

// start sends the first event of a stream, and returns its edition. It returns nil if the stream is over.
func (p *Page) start(w http.ResponseWriter, r *http.Request) *edition {
	e, err := p.editions.recent(r.Context())
	if err != nil {
		status.Unavailable(w, "no status: "+err.Error())
		return nil
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // else nginx keeps events back
	// A browser that reconnects sends the last ID, but the original URL.
	has := p.editions.numberOf(cmp.Or(r.Header.Get("Last-Event-ID"), r.FormValue("from")))
	if p.send(w, e, has) != nil {
		return nil // the client has gone, or reads nothing
	}
	return e
}

// send writes an event, with writeTimeout instead of the server's timeouts. It copies only a small part at a time,
// because all streams may have to send all rows at once.
func (p *Page) send(w http.ResponseWriter, e *edition, has uint64) error {
	client := http.NewResponseController(w)
	// The server would treat an expired read deadline as a disconnect.
	if err := client.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	if err := client.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	b := bufio.NewWriterSize(w, 32<<10)
	p.writeEvent(b, e, has)
	if err := b.Flush(); err != nil {
		return err
	}
	return client.Flush()
}

// writeEvent writes the changes since the edition has, or everything if that is 0. Only the last message has the ID,
// so that a client that misses some receives all of them again.
func (p *Page) writeEvent(b *bufio.Writer, e *edition, has uint64) {
	writeMessage(b, "sections", e.sections, has)
	if e.removed > has || has == 0 {
		b.WriteString("event: present\ndata:")
		for _, row := range e.rows {
			b.WriteString(" " + row.id)
		}
		b.WriteString("\n\n")
	}
	writeMessage(b, "rows", e.rows, has)
	version := p.editions.version(e)
	b.WriteString("event: edition\nid: " + version + "\nretry: 1000\ndata: " + version + "\n\n")
}

// writeMessage writes the pieces that are newer than an edition, each in a line.
func writeMessage(b *bufio.Writer, name string, pieces []piece, has uint64) {
	written := false
	for _, p := range pieces {
		if p.since <= has {
			continue
		}
		if !written {
			b.WriteString("event: " + name + "\n")
			written = true
		}
		b.WriteString("data: ")
		b.WriteString(p.html)
		b.WriteString("\n")
	}
	if written {
		b.WriteString("\n")
	}
}
