package wire

import "trine/internal/protocol/rabbitmq/encoding"

// Optional is a uint field that has no default value.
type Optional struct {
	Value uint32
	Set   bool
}

// Some returns an Optional that is set to v.
func Some(v uint32) Optional { return Optional{v, true} }

func readOptional(r *encoding.Reader) Optional {
	v, set := r.OptionalUint()
	return Optional{v, set}
}

func (o Optional) append(b []byte) []byte {
	if !o.Set {
		return encoding.AppendNull(b)
	}
	return encoding.AppendUint(b, o.Value)
}

// require fails r if the next field is null, without consuming that field.
func require(r *encoding.Reader, name string) *encoding.Reader {
	if peek := *r; peek.Next().IsNull() && peek.Err() == nil {
		r.Fail(encoding.Error("mandatory field " + name + " is not set"))
	}
	return r
}

// requiredUint reads a mandatory uint field.
func requiredUint(r *encoding.Reader, name string) uint32 {
	v, set := r.OptionalUint()
	if !set {
		r.Fail(encoding.Error("mandatory field " + name + " is not set"))
	}
	return v
}

// readMap reads a field of type map, and validates its contents.
func readMap(r *encoding.Reader) encoding.Value {
	v := r.Typed(encoding.TypeMap)
	r.Fail(v.Validate())
	return v
}

// malformed returns the error for a value that cannot be decoded, or nil if err is nil.
func malformed(what string, err error) *Error {
	if err == nil {
		return nil
	}
	return Errorf(DecodeError, "invalid %s: %v", what, err)
}

func beginFields(b []byte, d encoding.Descriptor) (_ []byte, start int) {
	return encoding.BeginCompound(encoding.AppendDescriptor(b, d))
}

// beginShortFields starts a list that cannot exceed 255 bytes. Together with endShortFields, it avoids the second pass
// of encoding.EndFields for the performatives that are sent with every message.
func beginShortFields(b []byte, d encoding.Descriptor) (_ []byte, start int) {
	const list8 = 0xc0
	b = append(encoding.AppendDescriptor(b, d), list8, 0, 0)
	return b, len(b) - 2
}

func endShortFields(b []byte, start, count int) []byte {
	b[start], b[start+1] = byte(len(b)-start-1), byte(count)
	return b
}

// appendOptionalString appends s, or null if s is empty.
func appendOptionalString(b []byte, s string) []byte {
	if s == "" {
		return encoding.AppendNull(b)
	}
	return encoding.AppendString(b, s)
}

// appendOptionalSymbol appends s, or null if s is empty.
func appendOptionalSymbol(b []byte, s string) []byte {
	if s == "" {
		return encoding.AppendNull(b)
	}
	return encoding.AppendSymbol(b, s)
}

// appendSymbols appends an array of symbols, or null if there are none.
func appendSymbols(b []byte, symbols []string) []byte {
	if len(symbols) == 0 {
		return encoding.AppendNull(b)
	}
	return encoding.AppendSymbolArray(b, symbols)
}

// Fields returns a map with symbol keys, as used for properties and for the details of errors. The arguments are
// alternating keys and values. It panics if a value has a type that encoding.AppendAny does not accept.
func Fields(pairs ...any) encoding.Value {
	b, start := encoding.BeginCompound(nil)
	for i := 0; i < len(pairs); i += 2 {
		var err error
		if b, err = encoding.AppendAny(encoding.AppendSymbol(b, pairs[i].(string)), pairs[i+1]); err != nil {
			panic(err)
		}
	}
	v, _, _ := encoding.Cut(encoding.EndMap(b, start, len(pairs)/2))
	return v
}
