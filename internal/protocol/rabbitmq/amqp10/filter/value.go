package filter

import (
	"bytes"
	"cmp"
	"math"
	"math/bits"
)

type kind uint8

const (
	kindUnknown kind = iota // SQL's NULL: a missing field or an undefined result
	kindBool
	kindInteger
	kindFloat
	kindBytes // a string, symbol, binary or UUID
)

// value is an operand or a result. An integer has a sign and a magnitude, so that it covers both long and ulong.
type value struct {
	kind      kind
	truth     bool
	negative  bool
	magnitude uint64
	float     float64
	bytes     []byte
}

func boolean(b bool) value { return value{kind: kindBool, truth: b} }
func text(b []byte) value  { return value{kind: kindBytes, bytes: b} }

func integer(negative bool, magnitude uint64) value {
	return value{kind: kindInteger, negative: negative && magnitude != 0, magnitude: magnitude}
}

func signed(n int64) value {
	if n < 0 {
		return integer(true, -uint64(n))
	}
	return integer(false, uint64(n))
}

// float returns f as a value. NaN and the infinities are unknown.
func float(f float64) value {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return value{}
	}
	return value{kind: kindFloat, float: f}
}

func (v value) is(truth bool) bool { return v.kind == kindBool && v.truth == truth }
func (v value) isNumber() bool     { return v.kind == kindInteger || v.kind == kindFloat }

func (v value) toFloat() float64 {
	switch {
	case v.kind == kindFloat:
		return v.float
	case v.negative:
		return -float64(v.magnitude)
	}
	return float64(v.magnitude)
}

func (v value) negated() value {
	switch v.kind {
	case kindInteger:
		return integer(!v.negative, v.magnitude)
	case kindFloat:
		return float(-v.float)
	}
	return value{}
}

// order compares two numbers or two byte strings. Other pairs have no order.
func order(a, b value) (sign int, ok bool) {
	switch {
	case a.kind == kindInteger && b.kind == kindInteger:
		sign = 1
		if a.negative == b.negative {
			sign = cmp.Compare(a.magnitude, b.magnitude)
		}
		if a.negative {
			sign = -sign
		}
		return sign, true
	case a.isNumber() && b.isNumber():
		return cmp.Compare(a.toFloat(), b.toFloat()), true
	case a.kind == kindBytes && b.kind == kindBytes:
		return bytes.Compare(a.bytes, b.bytes), true
	}
	return 0, false
}

func equal(a, b value) bool {
	if a.kind == kindBool {
		return b.is(a.truth)
	}
	sign, ok := order(a, b)
	return ok && sign == 0
}

// calculate applies an arithmetic operator. Integer results are exact if their magnitude fits in 64 bits.
func calculate(op operator, a, b value) value {
	if !a.isNumber() || !b.isNumber() {
		return value{}
	}
	exact := a.kind == kindInteger && b.kind == kindInteger
	switch op {
	case opAdd:
		return add(a, b, exact)
	case opSubtract:
		return add(a, b.negated(), exact)
	case opMultiply:
		if high, low := bits.Mul64(a.magnitude, b.magnitude); exact && high == 0 {
			return integer(a.negative != b.negative, low)
		}
		return float(a.toFloat() * b.toFloat())
	case opDivide:
		return float(a.toFloat() / b.toFloat())
	}
	if !exact || b.magnitude == 0 {
		return value{}
	}
	return integer(a.negative, a.magnitude%b.magnitude)
}

func add(a, b value, exact bool) value {
	if exact && a.negative != b.negative {
		if a.magnitude < b.magnitude {
			a, b = b, a
		}
		return integer(a.negative, a.magnitude-b.magnitude)
	}
	if sum, carry := bits.Add64(a.magnitude, b.magnitude, 0); exact && carry == 0 {
		return integer(a.negative, sum)
	}
	return float(a.toFloat() + b.toFloat())
}
