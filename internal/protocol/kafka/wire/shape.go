package wire

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kbin"
)

// Shape describes the fields of a request in a flexible version. Such a request is checked before kmsg decodes it,
// because kmsg would loop over as many as four billion tagged fields that the request announces but does not contain.
//
// A shape lists the fields in order, and tagged fields follow the last one:
//
//	1 2 4 8  an integer with that many bytes
//	u        a UUID
//	s        a string or bytes, which may be null
//	( )      an array of the enclosed type
//	[ ]      an array of structs with the enclosed fields, each followed by tagged fields
//	< >      one such struct, or null
type Shape string

// itemsMax bounds the items of one request, of all its arrays together.
const itemsMax = 1 << 20

// ErrShape says that a request has another form than its version.
var ErrShape = errors.New("request does not match the schema of its version")

// Check returns ErrShape unless a request's body has the shape.
func (s Shape) Check(body []byte) error {
	w := walk{in: kbin.Reader{Src: body}}
	w.fields(string(s))
	w.tags()
	if !w.in.Ok() || w.items > itemsMax {
		return ErrShape
	}
	return nil
}

type walk struct {
	in    kbin.Reader
	items int
}

func (w *walk) fields(f string) {
	for i := 0; i < len(f) && w.in.Ok(); i++ {
		switch c := f[i]; c {
		case '1', '2', '4', '8':
			w.in.Span(int(c - '0'))
		case 'u':
			w.in.Span(16)
		case 's':
			w.in.Span(max(0, int(w.in.Uvarint())-1))
		case '(', '[':
			end := closing(f, i)
			w.array(f[i+1:end], c == '[')
			i = end
		case '<':
			end := closing(f, i)
			if w.in.Int8() != -1 {
				w.fields(f[i+1 : end])
				w.tags()
			}
			i = end
		}
	}
}

func (w *walk) array(f string, structs bool) {
	for n := max(0, int(w.in.CompactArrayLen())); n > 0 && w.in.Ok() && w.items <= itemsMax; n-- {
		w.items++
		w.fields(f)
		if structs {
			w.tags()
		}
	}
}

// tags walks through tagged fields, whatever they are.
func (w *walk) tags() {
	for n := w.in.Uvarint(); n > 0 && w.in.Ok(); n-- {
		w.in.Uvarint()
		w.in.Span(int(w.in.Uvarint()))
	}
}

// closing gives where the bracket at i ends.
func closing(f string, i int) int {
	depth := 0
	for ; i < len(f); i++ {
		switch f[i] {
		case '(', '[', '<':
			depth++
		case ')', ']', '>':
			if depth--; depth == 0 {
				return i
			}
		}
	}
	return i
}
