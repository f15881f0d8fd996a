//go:build full

package amqp10conformance

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"strconv"
)

// formatCodes has the widest encoding of each type, which is the only one that the client sends.
var formatCodes = map[string]byte{"": 0x40, "boolean": 0x56, "ubyte": 0x50, "ushort": 0x60, "uint": 0x70,
	"ulong": 0x80, "byte": 0x51, "short": 0x61, "int": 0x71, "long": 0x81, "number": 0x81, "float": 0x72,
	"double": 0x82, "decimal32": 0x74, "decimal64": 0x84, "decimal128": 0x94, "char": 0x73, "timestamp": 0x83,
	"uuid": 0x98, "binary": 0xb0, "string": 0xb1, "symbol": 0xb3, "list": 0xd0, "map": 0xd1, "array": 0xf0}

var shortCodes = map[byte]string{0x41: "boolean", 0x42: "boolean", 0x43: "uint", 0x44: "ulong", 0x45: "list",
	0x52: "uint", 0x53: "ulong", 0x54: "int", 0x55: "long", 0x81: "long", 0xa0: "binary", 0xa1: "string",
	0xa3: "symbol", 0xc0: "list", 0xc1: "map", 0xe0: "array"}

// widths is the size of a value, or of its length field, by the upper half of its format code.
var widths = [16]int{5: 1, 6: 2, 7: 4, 8: 8, 9: 16, 0xa: 1, 0xb: 4, 0xc: 1, 0xd: 4, 0xe: 1, 0xf: 4}

func encode(values ...value) (b []byte) {
	for _, v := range values {
		c, isComposite := composites[v.kind]
		code, isPrimitive := formatCodes[v.kind]
		switch {
		case isPrimitive:
			b = append(append(b, code), encodeContent(v, widths[code>>4])...)
		case isComposite:
			b = append(append(b, 0, 0x53, byte(c.code)), encode(value{kind: "list", items: v.items})...)
		case wrappers[v.kind] != 0:
			b = append(append(b, 0, 0x53, byte(wrappers[v.kind])), encode(v.items...)...)
		case v.kind == "described":
			b = append(append(b, 0), encode(v.items...)...)
		case v.kind == "raw":
			b = append(b, must(hex.DecodeString(v.text))...)
		default:
			panic("cannot encode " + v.String())
		}
	}
	return b
}

func encodeContent(v value, width int) []byte {
	fixed := func(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n)[8-width:] }
	sized := func(b []byte) []byte { return append(fixed(uint64(len(b))), b...) }
	switch v.kind {
	case "":
		return nil
	case "boolean":
		return map[bool][]byte{false: {0}, true: {1}}[v.isTrue()]
	case "ulong":
		return fixed(must(strconv.ParseUint(v.text, 10, 64)))
	case "float":
		return fixed(uint64(math.Float32bits(float32(must(strconv.ParseFloat(v.text, 32))))))
	case "double":
		return fixed(math.Float64bits(must(strconv.ParseFloat(v.text, 64))))
	case "uuid", "decimal32", "decimal64", "decimal128":
		return must(hex.DecodeString(v.text))
	case "binary", "string", "symbol":
		return sized([]byte(v.text))
	case "list", "map":
		return sized(append(fixed(uint64(len(v.items))), encode(v.items...)...))
	case "array":
		b := append(fixed(uint64(len(v.items))), formatCodes[v.items[0].kind])
		for _, item := range v.items {
			b = append(b, encode(item)[1:]...)
		}
		return sized(b)
	}
	return fixed(uint64(must(strconv.ParseInt(v.text, 10, 64))))
}

// decoder is the rest of an encoded sequence of values. Its methods panic if that is malformed.
type decoder []byte

func (d *decoder) take(n int) []byte {
	b := (*d)[:n:len(*d)]
	*d = (*d)[n:]
	return b[:n:n]
}

func (d *decoder) unsigned(width int) (n uint64) {
	for _, b := range d.take(width) {
		n = n<<8 | uint64(b)
	}
	return n
}

func (d *decoder) next() value {
	code := d.take(1)[0]
	if code != 0 {
		return d.content(code)
	}
	descriptor := d.next()
	return describe(descriptor, d.next())
}

func describe(descriptor, v value) value {
	for name, c := range composites {
		if v.kind == "list" && (descriptor.text == fmt.Sprint(c.code) || descriptor.text == "amqp:"+name+":list") {
			return value{kind: name, items: v.items}
		}
	}
	for name, code := range wrappers {
		if descriptor.text == fmt.Sprint(code) {
			return value{kind: name, items: []value{v}}
		}
	}
	return value{kind: "described", items: []value{descriptor, v}}
}

func kindOf(code byte) string {
	if kind, ok := shortCodes[code]; ok {
		return kind
	}
	for kind, c := range formatCodes {
		if c == code {
			return kind
		}
	}
	panic(fmt.Sprintf("unknown format code %#x", code))
}

func (d *decoder) content(code byte) value {
	v, width := value{kind: kindOf(code)}, widths[code>>4]
	switch v.kind {
	case "":
	case "boolean":
		v.text = fmt.Sprint(d.unsigned(width) != 0 || code == 0x41)
	case "ubyte", "ushort", "uint", "ulong", "char":
		v.text = fmt.Sprint(d.unsigned(width))
	case "float":
		v.text = fmt.Sprint(math.Float32frombits(uint32(d.unsigned(width))))
	case "double":
		v.text = fmt.Sprint(math.Float64frombits(d.unsigned(width)))
	case "uuid", "decimal32", "decimal64", "decimal128":
		v.text = hex.EncodeToString(d.take(width))
	case "binary", "string", "symbol":
		v.text = string(d.take(int(d.unsigned(width))))
	case "list", "map", "array":
		inner := decoder(d.take(int(d.unsigned(width))))
		v.items = inner.elements(int(inner.unsigned(width)), v.kind == "array")
	default:
		unused := 64 - 8*width
		v.text = fmt.Sprint(int64(d.unsigned(width)) << unused >> unused)
	}
	return v
}

func (d *decoder) elements(count int, isArray bool) (items []value) {
	element := d.next
	if isArray {
		code := d.take(1)[0]
		element = func() value { return d.content(code) }
	}
	for range count {
		items = append(items, element())
	}
	if len(*d) > 0 {
		panic(fmt.Sprintf("%d bytes after the last of %d elements", len(*d), count))
	}
	return items
}

// decodeMessage returns the sections of a message, and the bytes of the bare message and the footer.
func decodeMessage(payload []byte) (sections []value, immutable string) {
	for d := decoder(payload); len(d) > 0; {
		rest := d
		section := d.next()
		switch section.kind {
		case "header", "delivery-annotations", "annotations":
		default:
			immutable += string(rest[:len(rest)-len(d)])
		}
		sections = append(sections, section)
	}
	return sections, immutable
}
