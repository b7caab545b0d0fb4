package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"unicode/utf16"
	"unicode/utf8"
)

const byteOrderMark = "\ufeff"

var (
	errUTF32  = errors.New("the encoding is UTF-32; save the file as UTF-8")
	errBroken = errors.New("the text begins as UTF-16, but does not continue as UTF-16; save the file as UTF-8")
)

// Decode converts UTF-16 to UTF-8, and removes the byte order mark. It changes nothing else.
// In particular, it keeps the bytes of encodings such as Latin-1, which cannot be told apart:
// the caller ignores them in comments and refuses them in values. The result may share raw.
func Decode(raw []byte) (text []byte, err error) {
	text = raw
	switch {
	case bytes.HasPrefix(raw, []byte("\xff\xfe\x00\x00")), bytes.HasPrefix(raw, []byte("\x00\x00\xfe\xff")):
		return nil, errUTF32
	case isUTF16(raw, binary.LittleEndian):
		text, err = fromUTF16(raw, binary.LittleEndian)
	case isUTF16(raw, binary.BigEndian):
		text, err = fromUTF16(raw, binary.BigEndian)
	}
	return bytes.TrimLeft(text, byteOrderMark), err
}

// isUTF16 reports whether raw begins with a byte order mark, or with two ASCII characters.
func isUTF16(raw []byte, order binary.ByteOrder) bool {
	ascii := func(b []byte) bool { u := order.Uint16(b); return 0 < u && u < utf8.RuneSelf }
	return len(raw) >= 2 && order.Uint16(raw) == 0xfeff || len(raw) >= 4 && ascii(raw) && ascii(raw[2:])
}

func fromUTF16(raw []byte, order binary.ByteOrder) ([]byte, error) {
	if len(raw)%2 != 0 {
		return nil, errBroken
	}
	text := make([]byte, 0, len(raw)/2)
	for ; len(raw) > 0; raw = raw[2:] {
		r := rune(order.Uint16(raw))
		if utf16.IsSurrogate(r) {
			raw = raw[2:]
			if len(raw) == 0 {
				return nil, errBroken
			}
			r = utf16.DecodeRune(r, rune(order.Uint16(raw)))
			if r == utf8.RuneError {
				return nil, errBroken
			}
		}
		text = utf8.AppendRune(text, r)
	}
	return text, nil
}
