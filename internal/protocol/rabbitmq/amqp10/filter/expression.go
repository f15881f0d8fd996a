package filter

import "trine/internal/protocol/rabbitmq/encoding"

// Expression is a compiled SQL filter, or the property filters of a link. It is not safe for concurrent use.
type Expression struct {
	root *node

	// The fields that the tree refers to. Each section is read once, however many fields there are.
	priority    field
	properties  map[encoding.Property]*field
	application map[string]*field
}

// field holds a field of the message that is being matched.
type field struct {
	value   value
	present bool
}

func (e *Expression) property(p encoding.Property) *field    { return intern(&e.properties, p) }
func (e *Expression) applicationProperty(name string) *field { return intern(&e.application, name) }

func intern[K comparable](fields *map[K]*field, key K) *field {
	if *fields == nil {
		*fields = map[K]*field{}
	}
	if (*fields)[key] == nil {
		(*fields)[key] = &field{}
	}
	return (*fields)[key]
}

// MatchSections reports whether a message passes the filter. now is the result of UTC(), in milliseconds since 1970.
func (e *Expression) MatchSections(message *encoding.Sections, now int64) bool {
	e.load(message)
	result := e.root.eval(now)
	e.unload()
	return result.is(true)
}

func (e *Expression) load(message *encoding.Sections) {
	e.priority.value = signed(encoding.DefaultPriority)
	if header, err := encoding.ParseHeader(message.Header); err == nil && header.HasPriority {
		e.priority.value = signed(int64(header.Priority))
	}
	if len(e.properties) > 0 {
		all := message.AllProperties()
		for p, f := range e.properties {
			f.value = valueOf(all[p])
		}
	}
	if len(e.application) > 0 {
		for key, v := range message.ApplicationProperties.Value().Pairs {
			name, _ := key.Text()
			if f := e.application[string(name)]; f != nil {
				f.value, f.present = valueOf(v), true
			}
		}
	}
}

// unload clears the fields, which refer to the caller's buffer.
func (e *Expression) unload() {
	for _, f := range e.properties {
		*f = field{}
	}
	for _, f := range e.application {
		*f = field{}
	}
}

// valueOf converts a simple value. Decimals and compound values are unknown.
func valueOf(v encoding.Value) value {
	switch v.Type() {
	case encoding.TypeBool:
		b, _ := v.Bool()
		return boolean(b)
	case encoding.TypeUlong:
		n, _ := v.Uint()
		return integer(false, n)
	case encoding.TypeFloat, encoding.TypeDouble:
		f, _ := v.Float()
		return float(f)
	case encoding.TypeTimestamp:
		ms, _ := v.Timestamp()
		return signed(ms)
	case encoding.TypeChar:
		c, _ := v.Char()
		return signed(int64(c))
	case encoding.TypeUUID:
		id, _ := v.UUID()
		return text(id[:])
	}
	if b, ok := v.Bytes(); ok {
		return text(b)
	}
	if n, ok := v.Int(); ok {
		return signed(n)
	}
	return value{}
}
