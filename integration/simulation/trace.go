package simulation

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// A digest stands for all that has happened in a cluster. That of several clusters is the sum of theirs.
type digest uint32

func (d digest) String() string { return fmt.Sprintf("%08x", uint32(d)) }

// castagnoli is the polynomial that processors compute themselves.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// trace digests every line of a journal with its time, and every frame with its bytes.
type trace struct {
	digest digest
	buffer []byte
}

func (t *trace) add(l line) {
	b := binary.BigEndian.AppendUint64(t.buffer[:0], uint64(l.at))
	b = append(append(b, l.source...), l.format...)
	for _, arg := range l.args {
		switch arg := arg.(type) {
		case *frame:
			b = append(append(append(b, arg.from[:]...), arg.to[:]...), arg.payload...)
		default:
			b = fmt.Append(b, arg)
		}
	}
	t.digest, t.buffer = digest(crc32.Update(uint32(t.digest), castagnoli, b)), b
}
