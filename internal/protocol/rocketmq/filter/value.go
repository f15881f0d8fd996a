package filter

import (
	"bytes"
	"cmp"
	"math"
	"strconv"
	"strings"
)

// kind is what a value is.
type kind uint8

const (
	unknown kind = iota // SQL's NULL, and a property that the message does not have
	failed              // it cannot be said: the message is not wanted, whatever else holds
	boolean
	integer // of 32 bits, which decides how text is read beside it
	long
	double
	text
)

type value struct {
	kind kind
	n    int64 // of boolean (0, 1), integer, long
	f    float64
	s    []byte
}

func truth(b bool) value {
	v := value{kind: boolean}
	if b {
		v.n = 1
	}
	return v
}

func (v value) yes() bool { return v.kind == boolean && v.n == 1 }

func (v value) no() bool { return v.kind == boolean && v.n == 0 }

func (v value) float() float64 {
	if v.kind == double {
		return v.f
	}
	return float64(v.n)
}

// negative is of numbers alone.
func (v value) negative() value {
	switch v.kind {
	case failed:
	case integer:
		v.n = int64(int32(-v.n))
	case long:
		v.n = -v.n
	case double:
		v.f = -v.f
	default:
		return value{}
	}
	return v
}

// compare brings two known values to one kind; ok is false where a text is not of the
// other's. Kinds that have nothing in common are unequal.
func compare(l, r value) (order int, ok bool) {
	ok = true
	switch {
	case l.kind == r.kind:
	case l.kind == text:
		l, ok = l.as(r.kind)
	case r.kind == text && l.kind == boolean: // the one order that brokers do not convert
		return 0, false
	case r.kind == text:
		r, ok = r.as(l.kind)
	case l.kind == boolean || r.kind == boolean:
		return -1, true
	case l.kind == double || r.kind == double:
		return compareDoubles(l.float(), r.float()), true
	}
	switch l.kind {
	case text:
		return bytes.Compare(l.s, r.s), ok
	case double:
		return compareDoubles(l.f, r.f), ok
	}
	return cmp.Compare(l.n, r.n), ok
}

// compareDoubles orders as Java does: NaN is above all and equals itself, -0 below 0.
func compareDoubles(l, r float64) int {
	switch {
	case math.IsNaN(l) || math.IsNaN(r):
		return -cmp.Compare(l, r) // where NaN is below all
	case l == 0 && r == 0:
		return cmp.Compare(btoi(math.Signbit(r)), btoi(math.Signbit(l)))
	}
	return cmp.Compare(l, r)
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

// as reads text as another kind.
func (v value) as(k kind) (value, bool) {
	switch k {
	case boolean:
		return truth(bytes.EqualFold(v.s, []byte("true"))), true
	case double:
		f, ok := parseDouble(string(v.s))
		return value{kind: double, f: f}, ok
	}
	bits := 64
	if k == integer {
		bits = 32
	}
	n, err := strconv.ParseInt(string(v.s), 10, bits)
	return value{kind: k, n: n}, err == nil
}

// parseDouble takes what Java's Double.valueOf does: spaces around, one letter for the
// type behind, and two words that must be written so.
func parseDouble(s string) (float64, bool) {
	s = strings.TrimFunc(s, func(r rune) bool { return r <= ' ' })
	switch bare := strings.TrimLeft(s, "+-"); {
	case strings.Contains(s, "_"):
		return 0, false
	case bare != "" && strings.ContainsRune("iInN", rune(bare[0])):
		if bare != "NaN" && bare != "Infinity" || len(s)-len(bare) > 1 {
			return 0, false
		}
		if bare == "NaN" {
			return math.NaN(), true
		}
	case len(bare) > 1 && strings.ContainsRune("dDfF", rune(s[len(s)-1])):
		s = s[:len(s)-1]
	}
	f, err := strconv.ParseFloat(s, 64)
	return f, err == nil || math.IsInf(f, 0) // what is too large is infinite
}
