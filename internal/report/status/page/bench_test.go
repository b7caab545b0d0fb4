package page

import (
	"testing"
)

// BenchmarkFirst renders a thousand addresses that nobody has looked at yet.
func BenchmarkFirst(b *testing.B) {
	v := healthy(1000)
	for b.Loop() {
		(*edition)(nil).next(v)
	}
}

// BenchmarkChange renders one of a thousand addresses again, because it has moved.
func BenchmarkChange(b *testing.B) {
	source := newFakeSource(healthy(1000))
	before, _ := source.view.Get()
	source.move(500, "h9")
	after, _ := source.view.Get()
	e := (*edition)(nil).next(before)
	for i := 0; b.Loop(); i++ {
		e = e.next([]*View{after, before}[i%2])
	}
}

// BenchmarkDocument writes the whole page of a thousand addresses.
func BenchmarkDocument(b *testing.B) {
	e := (*edition)(nil).next(healthy(1000))
	for b.Loop() {
		b.SetBytes(int64(len(document(e, "", ""))))
	}
}

// BenchmarkFilter is the same for a browser without scripts that asks for one host.
func BenchmarkFilter(b *testing.B) {
	e := (*edition)(nil).next(healthy(1000))
	for b.Loop() {
		document(e, "", "h2 active")
	}
}
