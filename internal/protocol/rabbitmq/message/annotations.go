package message

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/wire"
)

// MergeAnnotations adds the message annotations of a modified outcome to those of earlier outcomes. The argument
// earlier is core.Lend.Annotations, and the result is for core.Modification.Annotations: an encoded map, or nil if
// nothing is added. It ignores the annotations that determine where a dead letter is routed.
//
// It fails if added is malformed, if a key does not start with "x-", or if the result exceeds core.AnnotationsMax.
func MergeAnnotations(earlier []byte, added encoding.Value) ([]byte, error) {
	if t := added.Type(); t != encoding.TypeMap && t != encoding.TypeNull {
		return nil, fmt.Errorf("invalid message annotations: expected a map, got %s", t)
	}
	if err := added.Validate(); err != nil {
		return nil, fmt.Errorf("invalid message annotations: %w", err)
	}
	b, start := encoding.BeginCompound(nil)
	pairs := 0
	for key, v := range added.Pairs {
		name, _ := key.Text()
		if !interop.IsAnnotationName(name) {
			return nil, fmt.Errorf("invalid message annotation %.64q: the key must start with \"x-\"", name)
		}
		if !key.Is(interop.AnnotationCC) && !key.Is(interop.AnnotationDeaths) {
			b = encoding.AppendValue(encoding.AppendSymbol(b, name), v)
			pairs++
		}
	}
	if pairs == 0 {
		return nil, nil
	}
	if b = encoding.EndMap(b, start, pairs); len(b) <= core.AnnotationsMax {
		b = appendMerged(nil, mapOf(earlier), mapOf(b))
	}
	if len(b) > core.AnnotationsMax {
		return nil, fmt.Errorf("modified message annotations are too large: %d bytes, the limit is %d", len(b),
			core.AnnotationsMax)
	}
	return b, nil
}

// mapOf returns an encoded map as a value.
func mapOf(encoded []byte) encoding.Value {
	v, _, _ := encoding.Cut(encoded)
	return v
}

// appendMerged appends a map with the entries of base and overrides, except for the entries of base that are
// overridden or named in remove.
func appendMerged(b []byte, base, overrides encoding.Value, remove ...string) []byte {
	omit := map[string]bool{}
	for _, name := range remove {
		omit[name] = true
	}
	for key := range overrides.Pairs {
		name, _ := key.Text()
		omit[string(name)] = true
	}
	b, start := encoding.BeginCompound(b)
	pairs := 0
	for key, v := range base.Pairs {
		if name, _ := key.Text(); !omit[string(name)] {
			b = encoding.AppendValue(encoding.AppendValue(b, key), v)
			pairs++
		}
	}
	for key, v := range overrides.Pairs {
		b = encoding.AppendValue(encoding.AppendValue(b, key), v)
		pairs++
	}
	return encoding.EndMap(b, start, pairs)
}

// withAnnotations returns a copy of a message-annotations section with the changes that appendMerged describes.
func withAnnotations(s encoding.Section, overrides encoding.Value, remove ...string) encoding.Section {
	return appendMerged(encoding.AppendDescriptor(nil, encoding.SectionMessageAnnotations), s.Value(), overrides,
		remove...)
}

// WithModifiedAnnotations returns p with the annotations of modified outcomes (core.Lend.Annotations) as headers.
func WithModifiedAnnotations(p wire.Properties, annotations []byte) wire.Properties {
	if len(annotations) == 0 {
		return p
	}
	var f wire.Fields
	if _, err := f.Read(p); err != nil {
		return p
	}
	f.Headers, f.Flags = withAnnotationHeaders(f.Headers, annotations), f.Flags|wire.HasHeaders
	return f.Append(nil)
}

func withAnnotationHeaders(headers wire.Table, annotations []byte) wire.Table {
	t := interop.AppendAnnotations(nil, mapOf(annotations))
	overridden := interop.FieldNames(t)
	for name, v, rest, ok := headers.Next(); ok; name, v, rest, ok = rest.Next() {
		if !overridden[string(name)] {
			t = t.Put(string(name), v)
		}
	}
	return t
}
