package wire

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kbin"
)

// Requests of flexible versions are walked through before kmsg reads them: kmsg
// counts tagged fields down by the number that the request gives, four milliards
// if need be, whether they are there or not.
//
// A shape gives a request's fields in order:
//
//	1 2 4 8 u  so many bytes; u: 16
//	s          a string or bytes, null or not, behind a length
//	( )        an array of what is within
//	[ ]        an array of structs of what is within, each with tagged fields
//	< >        one such struct, or null
//
// Tagged fields follow the last field.
type shape struct {
	key, from int16 // of this version on
	fields    string
}

// shapes is ordered by key and version.
var shapes = []shape{
	{2, 6, "41[s[448]]"}, {2, 10, "41[s[448]]4"},
	{3, 9, "[s]111"}, {3, 10, "[us]111"}, {3, 11, "[us]11"},
	{8, 8, "s4ss[s[484s]]"},
	{9, 6, "s[s(4)]"}, {9, 7, "s[s(4)]1"}, {9, 8, "[s[s(4)]]1"}, {9, 9, "[ss4[s(4)]]1"},
	{10, 3, "s1"}, {10, 4, "1(s)"},
	{11, 6, "s44sss[ss]"}, {11, 8, "s44sss[ss]s"},
	{12, 4, "s4ss"},
	{13, 4, "s[ss]"}, {13, 5, "s[sss]"},
	{14, 4, "s4ss[ss]"}, {14, 5, "s4ssss[ss]"},
	{15, 5, "(s)1"},
	{16, 3, ""}, {16, 4, "(s)"}, {16, 5, "(s)(s)"},
	{18, 3, "ss"},
	{19, 5, "[s42[4(4)][ss]]41"},
	{20, 4, "(s)4"}, {20, 6, "[su]4"},
	{21, 2, "[s[48]]4"},
	{22, 2, "s4"}, {22, 3, "s482"},
	{23, 4, "4[s[444]]"},
	{24, 3, "s82[s(4)]"}, {24, 4, "[s821[s(4)]]"},
	{25, 3, "s82s"},
	{26, 3, "s821"},
	{27, 1, "[821[s(4)]4]"}, {27, 2, "[821[s(4)]41]"},
	{28, 3, "ss824ss[s[484s]]"},
	{29, 2, "1s1ss11"},
	{30, 2, "[1s1ss11]"},
	{31, 2, "[1s1ss11]"},
	{32, 4, "[1s(s)]11"},
	{33, 2, "[1s[ss]]1"},
	{36, 2, "s"},
	{34, 2, "[s[s(4)]]"},
	{35, 2, "[s(4)]"},
	{37, 2, "[s4[(4)]]41"},
	{42, 2, "(s)"},
	{43, 2, "1[s(4)]4"},
	{44, 1, "[1s[s1s]]1"},
	{45, 0, "4[s[4(4)]]"}, {45, 1, "41[s[4(4)]]"},
	{46, 0, "4[s(4)]"},
	{48, 1, "[s1s]1"},
	{49, 1, "[[ss][s81]]1"},
	{50, 0, "[s]"},
	{51, 0, "[s1][s14ss]"},
	{55, 0, "[s[4]]"},
	{57, 0, "4[s21]"}, {57, 1, "4[s21]1"},
	{60, 0, "1"}, {60, 1, "11"}, {60, 2, "111"},
	{61, 0, "[s(4)]"},
	{65, 0, "(s)"},
	{66, 0, "(s)(8)"}, {66, 1, "(s)(8)8"}, {66, 2, "(s)(8)8s"},
	{68, 0, "ss4ss4(s)s[u(4)]"}, {68, 1, "ss4ss4(s)ss[u(4)]"},
	{69, 0, "(s)1"},
	{74, 0, ""}, {74, 1, "(1)"},
	{75, 0, "[s]4<s4>"},
	{76, 1, "ss4s(s)"},
	{77, 1, "(s)1"},
	{78, 1, "ss444444[u[4[88(1)]]][u(4)]"}, {78, 2, "ss44444411[u[4[88(1)]]][u(4)]"},
	{79, 1, "ss4[u[4[88(1)]]]"}, {79, 2, "ss41[u[4[88(1)]]]"},
	{90, 0, "[s[s(4)]]"},
	{91, 0, "s[s[48]]"},
	{92, 0, "s[s]"},
}

// itemsMax bounds the items of one request, of all its arrays together.
const itemsMax = 1 << 20

// Err says that a request has another form than its version.
var ErrShape = errors.New("request does not match the schema of its version")

// Check walks through a request of a flexible version.
func CheckShape(key, version int16, body []byte) error {
	fields, found := "", false
	for i := range shapes {
		if s := &shapes[i]; s.key == key && s.from <= version {
			fields, found = s.fields, true
		}
	}
	if !found {
		return ErrShape
	}
	w := walk{in: kbin.Reader{Src: body}}
	w.fields(fields)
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
