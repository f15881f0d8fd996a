package wire

import (
	"encoding/binary"
	"math"

	"github.com/twmb/franz-go/pkg/kbin"

	"trine/internal/core"
)

// Reader reads the fields of a request in the form of its version: lengths of
// four bytes, or in flexible versions unsigned varints that are one greater.
type Reader struct {
	kbin.Reader
	Flexible bool
}

// Count reads an array's length; it is at most the bytes that are left.
func (r *Reader) Count() int {
	if r.Flexible {
		return max(0, int(r.CompactArrayLen()))
	}
	return max(0, int(r.ArrayLen()))
}

// Name reads a string without copying it: it lives as long as the frame. A string of more than 32,767 bytes makes the
// request malformed, as in Kafka.
func (r *Reader) Name() string {
	if r.Flexible {
		name := r.UnsafeCompactString()
		r.checkLength(name)
		return name
	}
	return r.UnsafeString()
}

// NullableName is Name where there may be none.
func (r *Reader) NullableName() *string {
	if r.Flexible {
		name := r.UnsafeCompactNullableString()
		if name != nil {
			r.checkLength(*name)
		}
		return name
	}
	return r.UnsafeNullableString()
}

func (r *Reader) checkLength(name string) {
	if len(name) > math.MaxInt16 {
		r.Span(len(r.Src) + 1) // kbin has no other way to mark its input as malformed
	}
}

// Records reads nullable bytes, which alias the frame.
func (r *Reader) Records() []byte {
	if r.Flexible {
		return r.CompactNullableBytes()
	}
	return r.NullableBytes()
}

// Tags reads tagged fields, and gives each to see, if that is not nil.
func (r *Reader) Tags(see func(tag uint32, value []byte)) {
	if !r.Flexible {
		return
	}
	for n := r.Uvarint(); n > 0 && r.Ok(); n-- {
		tag, size := r.Uvarint(), r.Uvarint()
		value := r.Span(int(size))
		if see != nil && r.Ok() {
			see(tag, value)
		}
	}
}

// Writer appends the fields of an answer in the form of its version.
type Writer struct {
	B        []byte
	Flexible bool
}

// Int16 and those below it append one field.
func (w *Writer) Int16(v int16) { w.B = binary.BigEndian.AppendUint16(w.B, uint16(v)) }
func (w *Writer) Int32(v int32) { w.B = binary.BigEndian.AppendUint32(w.B, uint32(v)) }
func (w *Writer) Int64(v int64) { w.B = binary.BigEndian.AppendUint64(w.B, uint64(v)) }

func (w *Writer) Uvarint(v int) { w.B = binary.AppendUvarint(w.B, uint64(v)) }

func (w *Writer) Count(n int) {
	if w.Flexible {
		w.Uvarint(n + 1)
		return
	}
	w.Int32(int32(n))
}

func (w *Writer) Str(s string) {
	if w.Flexible {
		w.Uvarint(len(s) + 1)
	} else {
		w.Int16(int16(len(s)))
	}
	w.B = append(w.B, s...)
}

// StrOrNull writes a nullable string, which is null if s is empty.
func (w *Writer) StrOrNull(s string) {
	if s == "" {
		w.Null()
		return
	}
	w.Str(s)
}

func (w *Writer) Null() {
	if w.Flexible {
		w.Uvarint(0)
		return
	}
	w.Int16(-1)
}

// Tags ends a struct that has no tagged fields.
func (w *Writer) Tags() {
	if w.Flexible {
		w.B = append(w.B, 0)
	}
}

// Leader appends tagged fields that consist of one: who leads.
func (w *Writer) Leader(tag int, leader core.NodeID, epoch core.Epoch) {
	w.Uvarint(1)
	w.Uvarint(tag)
	w.Uvarint(4 + 4 + 1)
	w.Int32(int32(leader))
	w.Int32(int32(epoch))
	w.Tags()
}

// Node is where a client reaches a node.
type Node struct {
	ID         core.NodeID
	Host, Rack string
	Port       int32
}

// Nodes appends tagged fields of an answer's end: nodes under tag, if there are any.
func (w *Writer) Nodes(tag int, ns []Node) {
	if !w.Flexible || len(ns) == 0 {
		w.Tags()
		return
	}
	in := Writer{Flexible: true}
	in.NodeList(ns)
	w.Uvarint(1)
	w.Uvarint(tag)
	w.Uvarint(len(in.B))
	w.B = append(w.B, in.B...)
}

// NodeList writes the addresses of nodes as an array.
func (w *Writer) NodeList(ns []Node) {
	w.Count(len(ns))
	for _, n := range ns {
		w.Int32(int32(n.ID))
		w.Str(n.Host)
		w.Int32(n.Port)
		w.StrOrNull(n.Rack)
		w.Tags()
	}
}
