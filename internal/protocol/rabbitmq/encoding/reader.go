package encoding

import "math"

// Reader reads the elements of a list, map or array in order. A map's elements are its keys and values, alternating.
//
// After the last element, a Reader returns nulls, because a list of fields may omit trailing nulls. It also returns
// nulls after an error, so the caller can read all fields and then check [Reader.Err] once.
type Reader struct {
	rest    []byte
	count   int
	element Value // the constructor that the elements of an array share; its code is 0 in lists and maps
	err     error
}

// Elements returns a Reader for a list, map or array. Null has no elements. For other types, the Reader fails.
func (v Value) Elements() Reader {
	f := formats[v.code]
	switch {
	case f.typ == TypeNull || v.code == codeList0:
		return Reader{}
	case f.typ < TypeList:
		return Reader{err: errorf("expected a list, map or array, got %s", f.typ)}
	case len(v.data) < int(f.width):
		return Reader{err: errTruncated}
	}
	count, r := unsigned(v.data[:f.width]), Reader{rest: v.data[f.width:]}
	if f.typ == TypeArray && (count > 0 || len(r.rest) > 0) { // some clients omit the constructor of an empty array
		if r.rest, r.err = r.element.cutConstructor(r.rest); r.err != nil {
			return r
		}
	}
	switch {
	case r.hasEmptyElements() && count > MaxEmptyElements:
		r.err = errEmpty
	case !r.hasEmptyElements() && count > uint64(len(r.rest)):
		r.err = errTruncated
	case f.typ == TypeMap && count%2 != 0:
		r.err = errorf("map has an odd number of elements (%d)", count)
	default:
		r.count = int(count)
	}
	return r
}

func (r *Reader) hasEmptyElements() bool {
	return r.element.code != 0 && formats[r.element.code].width == 0
}

// Len returns the number of elements that have not been read.
func (r *Reader) Len() int { return r.count }

// More reports whether there is another element.
func (r *Reader) More() bool { return r.count > 0 }

// Err returns the first error.
func (r *Reader) Err() error { return r.err }

// Fail stops the Reader with err, unless err is nil or the Reader has already failed.
func (r *Reader) Fail(err error) {
	if r.err == nil && err != nil {
		r.count, r.err = 0, err
	}
}

// Next returns the next element.
func (r *Reader) Next() (v Value) {
	if r.count == 0 {
		return v
	}
	r.count--
	var err error
	switch b := r.rest; {
	case r.element.code != 0:
		v = r.element
		v.data, r.rest, err = cutData(v.code, b)
	case len(b) > 0 && formats[b[0]].valid:
		v.code = b[0]
		v.data, r.rest, err = cutData(v.code, b[1:])
	default:
		v, r.rest, err = Cut(b)
	}
	if err != nil {
		r.Fail(err)
		return Value{}
	}
	return v
}

// skipSimple skips the next elements of a list or map, as long as they are well formed and have no elements or
// descriptors of their own. This is much faster than Next.
func (r *Reader) skipSimple() {
	if r.element.code != 0 {
		return
	}
	b := r.rest
	for ; r.count > 0 && len(b) > 0; r.count-- {
		_, end := extent(b[0], b[1:])
		if f := formats[b[0]]; !f.valid || f.typ >= TypeList || end >= uint64(len(b)) {
			break
		}
		b = b[1+end:]
	}
	r.rest = b
}

// Typed returns the next element, which must be null or of type t.
func (r *Reader) Typed(t Type) Value {
	v := r.Next()
	if v.Type() != t {
		r.expectNull(v, t)
		return Value{}
	}
	return v
}

func (r *Reader) expectNull(v Value, want Type) {
	if v.Type() != TypeNull {
		r.Fail(errorf("expected a field of type %s, got %s", want, v.Type()))
	}
}

// Bool reads a boolean field. It returns def if the field is null.
func (r *Reader) Bool(def bool) bool {
	if b, ok := r.Typed(TypeBool).Bool(); ok {
		return b
	}
	return def
}

// unsigned reads a field of any unsigned type whose value fits into type t.
func (r *Reader) unsigned(t Type, limit uint64) (n uint64, present bool) {
	v := r.Next()
	n, ok := v.Uint()
	if !ok || n > limit {
		r.expectNull(v, t)
		return 0, false
	}
	return n, true
}

// Ubyte reads a ubyte field. It returns def if the field is null.
func (r *Reader) Ubyte(def uint8) uint8 {
	if n, ok := r.unsigned(TypeUbyte, math.MaxUint8); ok {
		return uint8(n)
	}
	return def
}

// Ushort reads a ushort field. It returns def if the field is null.
func (r *Reader) Ushort(def uint16) uint16 {
	if n, ok := r.unsigned(TypeUshort, math.MaxUint16); ok {
		return uint16(n)
	}
	return def
}

// Uint reads a uint field. It returns def if the field is null.
func (r *Reader) Uint(def uint32) uint32 {
	if n, ok := r.OptionalUint(); ok {
		return n
	}
	return def
}

// OptionalUint reads a uint field that has no default value.
func (r *Reader) OptionalUint() (n uint32, present bool) {
	u, present := r.unsigned(TypeUint, math.MaxUint32)
	return uint32(u), present
}

// Ulong reads a ulong field. It returns def if the field is null.
func (r *Reader) Ulong(def uint64) uint64 {
	if n, ok := r.unsigned(TypeUlong, math.MaxUint64); ok {
		return n
	}
	return def
}

// Text reads a string or symbol field. It returns nil only if the field is null.
func (r *Reader) Text() []byte {
	v := r.Next()
	text, ok := v.Text()
	if !ok {
		r.expectNull(v, TypeString)
	}
	return text
}

// Binary reads a binary field. It returns nil only if the field is null.
func (r *Reader) Binary() []byte { return r.Typed(TypeBinary).data }

// Symbols reads a field with multiple symbols, which may be null, a single symbol or an array.
func (r *Reader) Symbols() (symbols []string) {
	v := r.Next()
	r.Fail(v.Validate())
	for item := range v.Items {
		text, ok := item.Text()
		if !ok {
			r.expectNull(item, TypeSymbol)
			return nil
		}
		symbols = append(symbols, string(text))
	}
	return symbols
}
