package filter

import (
	"bytes"
	"fmt"
	"slices"

	"trine/internal/protocol/rabbitmq/encoding"
)

// maxFilterEntries limits the entries of a property filter.
const maxFilterEntries = 16

var idTypes = []encoding.Type{encoding.TypeUlong, encoding.TypeUUID, encoding.TypeBinary, encoding.TypeString}

// propertyTypes lists the types that a filter may give for each property.
var propertyTypes = [encoding.PropertyCount][]encoding.Type{
	encoding.MessageID:          idTypes,
	encoding.UserID:             {encoding.TypeBinary},
	encoding.To:                 {encoding.TypeString},
	encoding.Subject:            {encoding.TypeString},
	encoding.ReplyTo:            {encoding.TypeString},
	encoding.CorrelationID:      idTypes,
	encoding.ContentType:        {encoding.TypeSymbol},
	encoding.ContentEncoding:    {encoding.TypeSymbol},
	encoding.AbsoluteExpiryTime: {encoding.TypeTimestamp},
	encoding.CreationTime:       {encoding.TypeTimestamp},
	encoding.GroupID:            {encoding.TypeString},
	encoding.GroupSequence:      {encoding.TypeUint},
	encoding.ReplyToGroupID:     {encoding.TypeString},
}

func propertyNamed(name string) (encoding.Property, bool) {
	for p := range encoding.PropertyCount {
		if p.String() == name {
			return p, true
		}
	}
	return 0, false
}

// compileProperties compiles a properties filter or an application properties filter to a node that uses e's fields.
func (e *Expression) compileProperties(filter encoding.Value) (*node, error) {
	entries := filter.Elements()
	if n := entries.Len() / 2; filter.Type() != encoding.TypeMap || n == 0 || n > maxFilterEntries {
		return nil, fmt.Errorf("expected a map with 1 to %d entries", maxFilterEntries)
	}
	all := apply(opAnd)
	for key, want := range filter.Pairs {
		f, err := e.filteredField(filter.Descriptor(), key, want)
		if err != nil {
			return nil, err
		}
		condition, err := compileEntry(f, want)
		if err != nil {
			return nil, err
		}
		all.operands = append(all.operands, condition)
	}
	return all, nil
}

func (e *Expression) filteredField(filter encoding.Descriptor, key, want encoding.Value) (*field, error) {
	name, _ := key.Text()
	if filter == encoding.ApplicationPropertiesFilter {
		if key.Type() != encoding.TypeString {
			return nil, fmt.Errorf("key %.40q has type %s, expected string", name, key.Type())
		}
		return e.applicationProperty(string(name)), nil
	}
	p, ok := propertyNamed(string(name))
	switch {
	case !ok:
		return nil, fmt.Errorf("unknown property %.40q", name)
	case key.Type() != encoding.TypeSymbol:
		return nil, fmt.Errorf("key %q has type %s, expected symbol", name, key.Type())
	case !slices.Contains(propertyTypes[p], want.Type()):
		return nil, fmt.Errorf("property %s cannot have type %s", p, want.Type())
	}
	return e.property(p), nil
}

func compileEntry(f *field, want encoding.Value) (*node, error) {
	if want.IsNull() {
		return &node{op: opPresent, field: f}, nil
	}
	subject, v := &node{op: opField, field: f}, valueOf(want)
	v.bytes = bytes.Clone(v.bytes)
	if want.Type() != encoding.TypeString || !bytes.HasPrefix(v.bytes, []byte("&")) {
		return apply(opEqual, subject, literal(v)), nil
	}
	if bytes.HasPrefix(v.bytes, []byte("&&")) {
		return apply(opEqual, subject, literal(text(v.bytes[1:]))), nil
	}
	like := apply(opLike, subject)
	if prefix, ok := bytes.CutPrefix(v.bytes, []byte("&p:")); ok {
		like.pattern = &pattern{segments: []segment{{literal: prefix}, {}}}
	} else if suffix, ok := bytes.CutPrefix(v.bytes, []byte("&s:")); ok {
		like.pattern = &pattern{segments: []segment{{}, {literal: suffix}}}
	} else {
		return nil, fmt.Errorf("unknown modifier in %.40q (use &p:, &s: or &&)", v.bytes)
	}
	return like, nil
}
