package page

import (
	"bytes"
	"cmp"
	"net/http"
	"time"
)

const (
	// maxStreams limits the event streams, which each cost a connection and a goroutine. Further pages reload
	// instead.
	maxStreams = 50
	// writeTimeout limits the write of an event. Socket buffers hold some hundred kilobytes, so only a client that
	// has stopped reading reaches it.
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
	// A browser that reconnects sends the last ID, but the original URL.
	has := p.editions.numberOf(cmp.Or(r.Header.Get("Last-Event-ID"), r.FormValue("from")))
	for {
		if send(w, p.event(e, has)) != nil || !e.outlive(r.Context()) {
			return // the client has gone, or reads nothing
		}
		has = e.number
		e, err = p.editions.after(r.Context(), e)
		if err != nil {
			return // the page says that it is not current any more
		}
	}
}

// send writes an event, with writeTimeout instead of the server's timeouts.
func send(w http.ResponseWriter, event []byte) error {
	client := http.NewResponseController(w)
	// The server would treat an expired read deadline as a disconnect.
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

// event returns the changes since the edition has, or everything if that is 0. Only the last message has the ID,
// so that a client that misses some receives all of them again.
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
