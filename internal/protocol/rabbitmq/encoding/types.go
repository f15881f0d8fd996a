package encoding

import "fmt"

// Type is an AMQP type. A type may have several encodings.
type Type uint8

// The AMQP types.
const (
	TypeNull Type = iota
	TypeBool
	TypeUbyte
	TypeUshort
	TypeUint
	TypeUlong
	TypeByte
	TypeShort
	TypeInt
	TypeLong
	TypeFloat
	TypeDouble
	TypeDecimal32
	TypeDecimal64
	TypeDecimal128
	TypeChar
	TypeTimestamp
	TypeUUID
	TypeBinary
	TypeString
	TypeSymbol
	TypeList
	TypeMap
	TypeArray
)

// Format codes. The upper four bits determine the width of the value or of its size field.
const (
	codeDescribed  = 0x00
	codeNull       = 0x40
	codeTrue       = 0x41
	codeFalse      = 0x42
	codeUint0      = 0x43
	codeUlong0     = 0x44
	codeList0      = 0x45
	codeUbyte      = 0x50
	codeByte       = 0x51
	codeSmallUint  = 0x52
	codeSmallUlong = 0x53
	codeSmallInt   = 0x54
	codeSmallLong  = 0x55
	codeBool       = 0x56
	codeUshort     = 0x60
	codeShort      = 0x61
	codeUint       = 0x70
	codeInt        = 0x71
	codeFloat      = 0x72
	codeChar       = 0x73
	codeDecimal32  = 0x74
	codeUlong      = 0x80
	codeLong       = 0x81
	codeDouble     = 0x82
	codeTimestamp  = 0x83
	codeDecimal64  = 0x84
	codeDecimal128 = 0x94
	codeUUID       = 0x98
	codeBinary8    = 0xa0
	codeString8    = 0xa1
	codeSymbol8    = 0xa3
	codeBinary32   = 0xb0
	codeString32   = 0xb1
	codeSymbol32   = 0xb3
	codeList8      = 0xc0
	codeMap8       = 0xc1
	codeList32     = 0xd0
	codeMap32      = 0xd1
	codeArray8     = 0xe0
	codeArray32    = 0xf0

	// wide turns the code of a variable-width encoding with a 1-byte size into the one with a 4-byte size.
	wide = 0x10
)

// types lists each type's name and format codes. The first code can represent every value of the type.
var types = [...]struct {
	name  string
	codes []byte
}{
	TypeNull:       {"null", []byte{codeNull}},
	TypeBool:       {"boolean", []byte{codeBool, codeTrue, codeFalse}},
	TypeUbyte:      {"ubyte", []byte{codeUbyte}},
	TypeUshort:     {"ushort", []byte{codeUshort}},
	TypeUint:       {"uint", []byte{codeUint, codeSmallUint, codeUint0}},
	TypeUlong:      {"ulong", []byte{codeUlong, codeSmallUlong, codeUlong0}},
	TypeByte:       {"byte", []byte{codeByte}},
	TypeShort:      {"short", []byte{codeShort}},
	TypeInt:        {"int", []byte{codeInt, codeSmallInt}},
	TypeLong:       {"long", []byte{codeLong, codeSmallLong}},
	TypeFloat:      {"float", []byte{codeFloat}},
	TypeDouble:     {"double", []byte{codeDouble}},
	TypeDecimal32:  {"decimal32", []byte{codeDecimal32}},
	TypeDecimal64:  {"decimal64", []byte{codeDecimal64}},
	TypeDecimal128: {"decimal128", []byte{codeDecimal128}},
	TypeChar:       {"char", []byte{codeChar}},
	TypeTimestamp:  {"timestamp", []byte{codeTimestamp}},
	TypeUUID:       {"uuid", []byte{codeUUID}},
	TypeBinary:     {"binary", []byte{codeBinary32, codeBinary8}},
	TypeString:     {"string", []byte{codeString32, codeString8}},
	TypeSymbol:     {"symbol", []byte{codeSymbol32, codeSymbol8}},
	TypeList:       {"list", []byte{codeList32, codeList8, codeList0}},
	TypeMap:        {"map", []byte{codeMap32, codeMap8}},
	TypeArray:      {"array", []byte{codeArray32, codeArray8}},
}

// String returns the name of the type in the standard.
func (t Type) String() string { return types[t].name }

// format describes one encoding.
type format struct {
	typ   Type
	valid bool
	sized bool  // a size field precedes the data
	width uint8 // of the size field if there is one, otherwise of the data
}

var formats = func() (all [256]format) {
	widths := [16]uint8{0x5: 1, 0x6: 2, 0x7: 4, 0x8: 8, 0x9: 16, 0xa: 1, 0xb: 4, 0xc: 1, 0xd: 4, 0xe: 1, 0xf: 4}
	for t := range types {
		for _, code := range types[t].codes {
			all[code] = format{typ: Type(t), valid: true, sized: code >= codeBinary8, width: widths[code>>4]}
		}
	}
	return all
}()

// Limits on untrusted input.
const (
	// MaxDepth is the maximum nesting depth of lists, maps and arrays, and the maximum number of descriptors of
	// one value.
	MaxDepth = 32
	// MaxEmptyElements is the maximum number of array elements that occupy no bytes, such as nulls, in one value.
	MaxEmptyElements = 256
)

// Error describes malformed input. AMQP 1.0 reports it with the condition amqp:decode-error.
type Error string

func (e Error) Error() string { return string(e) }

func errorf(format string, args ...any) error { return Error(fmt.Sprintf(format, args...)) }

const (
	errTruncated  = Error("truncated AMQP value")
	errDescriptor = Error("invalid descriptor: expected a value of a simple type")
	errTrailing   = Error("unexpected bytes after the last element of a list, map or array")
)

var (
	errDepth = errorf("AMQP values are nested more than %d levels deep", MaxDepth)
	errEmpty = errorf("arrays contain more than %d elements of zero width", MaxEmptyElements)
)
