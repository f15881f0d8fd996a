package encoding

import (
	"bytes"
	"encoding/hex"
	"math"
	"reflect"
	"strings"
	"testing"
)

func fromHex(t testing.TB, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func decode(b []byte) (any, error) {
	v, rest, err := Cut(b)
	if err == nil && len(rest) > 0 {
		err = errTrailing
	}
	if err != nil {
		return nil, err
	}
	return v.Decode()
}

// values lists the encodings of each value. The first is the one that this package writes.
var values = []struct {
	value     any
	encodings []string
}{
	{nil, []string{"40"}},
	{true, []string{"41", "5601"}},
	{false, []string{"42", "5600"}},
	{uint8(255), []string{"50ff"}},
	{uint16(258), []string{"600102"}},
	{uint32(0), []string{"43", "5200", "7000000000"}},
	{uint32(255), []string{"52ff", "70000000ff"}},
	{uint32(256), []string{"7000000100"}},
	{uint64(0), []string{"44", "5300"}},
	{uint64(255), []string{"53ff", "8000000000000000ff"}},
	{uint64(math.MaxUint64), []string{"80ffffffffffffffff"}},
	{int8(-1), []string{"51ff"}},
	{int16(-2), []string{"61fffe"}},
	{int32(-128), []string{"5480", "71ffffff80"}},
	{int32(128), []string{"7100000080"}},
	{int64(127), []string{"557f", "81000000000000007f"}},
	{int64(-129), []string{"81ffffffffffffff7f"}},
	{float32(1.5), []string{"723fc00000"}},
	{-2.5, []string{"82c004000000000000"}},
	{Decimal32{1, 2, 3, 4}, []string{"7401020304"}},
	{Decimal64{7: 1}, []string{"840000000000000001"}},
	{Decimal128{15: 1}, []string{"94 0000000000000000 0000000000000001"}},
	{Char('€'), []string{"73000020ac"}},
	{Timestamp(-1), []string{"83ffffffffffffffff"}},
	{UUID{0: 1, 15: 2}, []string{"98 0100000000000000 0000000000000002"}},
	{[]byte{}, []string{"a000", "b000000000"}},
	{"a", []string{"a10161", "b10000000161"}},
	{strings.Repeat("a", 255), []string{"a1ff" + strings.Repeat("61", 255)}},
	{strings.Repeat("a", 256), []string{"b100000100" + strings.Repeat("61", 256)}},
	{Symbol("a"), []string{"a30161", "b30000000161"}},
	{[]any{}, []string{"45", "c00100", "d0 00000004 00000000"}},
	{[]any{nil, true}, []string{"c003024041", "d0 00000006 00000002 4041"}},
	{make([]any, 254), []string{"c0fffe" + strings.Repeat("40", 254)}},
	{make([]any, 255), []string{"d0 00000103 000000ff" + strings.Repeat("40", 255)}},
	{Map{}, []string{"c10100"}},
	{Map{{Symbol("k"), []any{}}}, []string{"c10502a3016b45", "d1 00000008 00000002 a3016b45"}},
	{Array{Type: TypeInt, Values: []any{int32(-1)}}, []string{"e0060171ffffffff", "e0030154ff"}},
	{Array{Type: TypeBool, Values: []any{true, true}}, []string{"e00402560101", "e0020241"}},
	{Array{Type: TypeNull, Values: []any{}}, []string{"e0020040", "e00100"}},
	{Array{Type: TypeList, Values: []any{[]any{}}}, []string{"e00a01 d0 00000004 00000000", "e0020145"}},
	{Array{uint64(1), TypeString, []any{"a"}}, []string{"e00a01 005301 b1 0000000161", "e00701 005301 a1 0161"}},
	{Described{Symbol("d"), Described{uint64(1), nil}}, []string{"00a30164 005301 40"}},
}

func TestValuesHaveTheirStandardEncodings(t *testing.T) {
	for _, c := range values {
		if got, err := AppendAny(nil, c.value); err != nil || !bytes.Equal(got, fromHex(t, c.encodings[0])) {
			t.Errorf("AppendAny(%#v) = %x, %v; want %s", c.value, got, err, c.encodings[0])
		}
		for _, encoded := range c.encodings {
			b := fromHex(t, encoded)
			if got, err := decode(b); err != nil || !reflect.DeepEqual(got, c.value) {
				t.Errorf("decode(%s) = %#v, %v; want %#v", encoded, got, err, c.value)
			}
			if v, _, _ := Cut(b); !bytes.Equal(AppendValue(nil, v), b) {
				t.Errorf("AppendValue changes %s", encoded)
			}
			for n := range len(b) {
				if _, err := decode(b[:n]); err == nil {
					t.Errorf("the first %d bytes of %s are accepted", n, encoded)
				}
			}
		}
	}
}

func nested(depth int) []byte {
	var v any = []any{}
	for range depth - 1 {
		v = []any{v}
	}
	b, _ := AppendAny(nil, v)
	return b
}

func TestMalformedAndInflatingValuesAreRejected(t *testing.T) {
	for name, encoded := range map[string]string{
		"unknown code":             "57",
		"huge size":                "b0ffffffff",
		"huge list":                "d0 00000005 ffffffff 40",
		"huge array of ints":       "f0 00000005 ffffffff 71",
		"huge array of nulls":      "f0 00000005 ffffffff 40",
		"many arrays of nulls":     "c00902 e002ff40 e002ff40",
		"array of arrays of nulls": "e00802e0 02ff40 02ff40",
		"odd map":                  "c1020140",
		"missing count":            "c000",
		"bytes after elements":     "c003014040",
		"list as descriptor":       "004540",
		"described descriptor":     "0000404040",
		"many descriptors":         strings.Repeat("0044", MaxDepth+1) + "40",
		"deep nesting":             hex.EncodeToString(nested(MaxDepth + 1)),
	} {
		if v, err := decode(fromHex(t, encoded)); err == nil {
			t.Errorf("%s: decoded as %v", name, v)
		}
	}
	if _, err := decode(nested(MaxDepth)); err != nil {
		t.Errorf("maximum depth: %v", err)
	}
}

func TestReaderAppliesDefaultsAndKeepsTheFirstError(t *testing.T) {
	b, start := BeginCompound(nil)
	b = AppendSymbol(AppendNull(AppendUbyte(b, 7)), "one")
	b = AppendNull(AppendNull(AppendSymbolArray(b, []string{"a", "b"})))
	v, _, _ := Cut(EndFields(b, start))
	r := v.Elements()
	got := []any{r.Len(), r.Uint(0), r.Bool(true), r.Symbols(), r.Symbols(), r.Ushort(9), r.Text(), r.Err()}
	want := []any{4, uint32(7), true, []string{"one"}, []string{"a", "b"}, uint16(9), []byte(nil), nil}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	r = v.Elements()
	if r.Binary(); r.More() || r.Uint(5) != 5 || r.Err() != Error("expected a field of type binary, got ubyte") {
		t.Errorf("after a field of the wrong type: %v", r.Err())
	}
}

func TestDescriptorsAreRecognizedInEveryForm(t *testing.T) {
	for _, b := range [][]byte{AppendDescriptor(nil, Attach), AppendSymbol([]byte{codeDescribed}, "amqp:attach:list"),
		fromHex(t, "00 80 0000000000000012")} {
		if v, _, err := Cut(AppendNull(b)); err != nil || v.Descriptor() != Attach {
			t.Errorf("%x: descriptor 0x%x, %v", b, v.Descriptor(), err)
		}
	}
}

const fullMessage = "005370c0020141 005371c10100 005372c10100 005373c00704 404040a10173 005374c10100 " +
	"005375a00161 005375a00162 005378c10100"

func TestSplitFindsEverySection(t *testing.T) {
	b := fromHex(t, fullMessage)
	var s Sections
	if err := s.Split(b); err != nil || s.Validate() != nil {
		t.Fatal(err, s.Validate())
	}
	for i, got := range [][]byte{s.Header, s.DeliveryAnnotations, s.MessageAnnotations, s.Properties,
		s.ApplicationProperties, s.Body, s.Footer} {
		if len(got) < 3 || got[2] != []byte{0x70, 0x71, 0x72, 0x73, 0x74, 0x75, 0x78}[i] || !bytes.HasPrefix(b, got) {
			t.Fatalf("section %d is %x", i, got)
		}
		b = b[len(got):]
	}
	if s.BodyCount != 2 || string(s.Data) != "a" || !s.Property(Subject).Is("s") || !s.Property(GroupID).IsNull() {
		t.Errorf("%+v", s)
	}
}

func TestInvalidMessagesAreRejected(t *testing.T) {
	for encoded, want := range map[string]string{
		"":                           "no body",
		"00537045":                   "no body",
		"a10161":                     "expected a message section",
		"005375a000 00537345":        "unexpected properties section after data",
		"00537045 00537045":          "unexpected header section after header",
		"00537740 00537740":          "unexpected amqp-value section after amqp-value",
		"005375a000 00537645":        "unexpected amqp-sequence section after data",
		"005375a100":                 "data section must contain a binary, got string",
		"005374c1020140 00537740":    "odd number",
		"00537740 005378c103024057":  "unknown AMQP format code 0x57",
		"005370c00301a100 005377 40": "invalid header section",
	} {
		var s Sections
		err := s.Split(fromHex(t, encoded))
		if err == nil {
			err = s.Validate()
		}
		if err == nil {
			_, err = ParseHeader(s.Header)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", encoded, err, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, c := range values {
		for _, encoded := range c.encodings {
			f.Add(fromHex(f, encoded))
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		value, err := decode(b)
		if err != nil {
			return
		}
		first, err := AppendAny(nil, value)
		if err != nil || len(first) > 10*(len(b)+MaxEmptyElements) {
			t.Fatalf("%d bytes became %d: %v", len(b), len(first), err)
		}
		if value, err = decode(first); err != nil {
			t.Fatal(err)
		}
		if second, _ := AppendAny(nil, value); !bytes.Equal(first, second) {
			t.Fatalf("%x became %x", first, second)
		}
	})
}

func FuzzSplit(f *testing.F) {
	f.Add(fromHex(f, fullMessage))
	f.Fuzz(func(t *testing.T, b []byte) {
		var s Sections
		if s.Split(b) != nil {
			return
		}
		joined := bytes.Join([][]byte{s.Header, s.DeliveryAnnotations, s.MessageAnnotations, s.Properties,
			s.ApplicationProperties, s.Body, s.Footer}, nil)
		if !bytes.Equal(joined, b) {
			t.Fatalf("the sections add up to %x", joined)
		}
		_, _ = s.Validate(), s.AllProperties()
		if h, err := ParseHeader(s.Header); err == nil {
			if again, err := ParseHeader(h.Append(nil)); err != nil || again != h {
				t.Fatalf("%+v became %+v, %v", h, again, err)
			}
		}
	})
}
