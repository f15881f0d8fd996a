package filter

type operator uint8

const (
	opLiteral operator = iota
	opField
	opNow
	opAnd
	opOr
	opNot
	opIsNull
	opPresent // the field exists, even if its value is null
	opIn
	opLike
	opPlus
	opNegate
	opAdd
	opSubtract
	opMultiply
	opDivide
	opRemainder
	opEqual
	opNotEqual
	opLess
	opLessOrEqual
	opGreater
	opGreaterOrEqual
)

// node is a node of an expression tree.
type node struct {
	op       operator
	operands []*node
	literal  value    // for opLiteral
	field    *field   // for opField and opPresent
	pattern  *pattern // for opLike
}

func apply(op operator, operands ...*node) *node { return &node{op: op, operands: operands} }
func literal(v value) *node                      { return &node{op: opLiteral, literal: v} }

// eval evaluates the tree in three-valued logic. The fields must have been loaded.
func (n *node) eval(now int64) value {
	switch n.op {
	case opLiteral:
		return n.literal
	case opField:
		return n.field.value
	case opPresent:
		return boolean(n.field.present)
	case opNow:
		return signed(now)
	case opAnd, opOr:
		return n.evalLogical(now)
	}
	first := n.operands[0].eval(now)
	switch {
	case n.op == opIsNull:
		return boolean(first.kind == kindUnknown)
	case first.kind == kindUnknown:
		return value{}
	case n.op == opIn:
		for _, candidate := range n.operands[1:] {
			if equal(first, candidate.eval(now)) {
				return boolean(true)
			}
		}
		return boolean(false)
	case n.op >= opEqual:
		return compare(n.op, first, n.operands[1].eval(now))
	case n.op >= opAdd:
		return calculate(n.op, first, n.operands[1].eval(now))
	case n.op == opNot && first.kind == kindBool:
		return boolean(!first.truth)
	case n.op == opLike && first.kind == kindBytes:
		return n.pattern.match(first.bytes)
	case n.op == opPlus && first.isNumber():
		return first
	case n.op == opNegate:
		return first.negated()
	}
	return value{}
}

func (n *node) evalLogical(now int64) value {
	decisive := n.op == opOr
	result := boolean(!decisive)
	for _, operand := range n.operands {
		v := operand.eval(now)
		if v.is(decisive) {
			return v
		}
		if v.kind != kindBool {
			result = value{}
		}
	}
	return result
}

func compare(op operator, a, b value) value {
	if b.kind == kindUnknown {
		return value{}
	}
	if op == opEqual || op == opNotEqual {
		return boolean(equal(a, b) == (op == opEqual))
	}
	sign, ok := order(a, b)
	switch {
	case !ok:
		return boolean(false)
	case sign < 0:
		return boolean(op == opLess || op == opLessOrEqual)
	case sign > 0:
		return boolean(op == opGreater || op == opGreaterOrEqual)
	}
	return boolean(op == opLessOrEqual || op == opGreaterOrEqual)
}
