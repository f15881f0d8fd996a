package filter

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"trine/internal/protocol/rocketmq/wire"
)

// operand is a part of an expression that was read.
type operand struct {
	eval      func(props []byte) value
	from, to  int  // in the source
	constant  bool // it is value, which stands in the source
	value     value
	property  bool
	condition bool // it is true, false or unknown
}

// parser reads an expression by descent. With the first error all that follows is the end.
type parser struct {
	s    string
	next token
	to   int // the end of the last token taken
	nest int
	err  error
}

const nestMax = 500

func parse(s string) (func(props []byte) value, error) {
	p := &parser{s: s}
	p.take()
	o := p.asCondition(p.or())
	return o.eval, p.err
}

// take goes on to the next token and gives the present one.
func (p *parser) take() token {
	t := p.next
	p.to = t.to
	var err error
	if p.next, err = lex(p.s, t.to); err != nil {
		p.fail("%v", err)
	}
	return t
}

func (p *parser) fail(format string, a ...any) operand {
	if p.err == nil {
		p.err = fmt.Errorf(format, a...)
	}
	p.next = token{is: tokenEnd, from: len(p.s), to: len(p.s)}
	return operand{eval: func([]byte) value { return value{kind: failed} }}
}

// source is an operand as it was written.
func (p *parser) source(o operand) string { return p.s[o.from:o.to] }

// accept takes the next token if it is of that kind.
func (p *parser) accept(is string) bool {
	if p.next.is != is {
		return false
	}
	p.take()
	return true
}

func (p *parser) expect(is ...string) token {
	for _, one := range is {
		if p.next.is == one {
			return p.take()
		}
	}
	found := p.next.is
	if found != tokenEnd {
		found = strconv.Quote(p.s[p.next.from:p.next.to])
	}
	p.fail("encountered %s at %s, was expecting %s", found, place(p.s, p.next.from),
		strings.Join(is, " or "))
	return token{is: tokenEnd}
}

// spans gives o the place from where it began to the last token taken.
func (p *parser) spans(from int, o operand) operand {
	o.from, o.to = from, max(p.to, from)
	return o
}

func condition(eval func(props []byte) value) operand { return operand{eval: eval, condition: true} }

// asCondition takes what is true or false. No property is: it is text.
func (p *parser) asCondition(o operand) operand {
	switch {
	case p.err != nil, o.condition:
		return o
	case !o.property:
		return p.fail("Expression will not result in a boolean value: %s", p.source(o))
	}
	c := condition(func(props []byte) value {
		if v := o.eval(props); v.kind != text {
			return v
		}
		return truth(false)
	})
	c.from, c.to = o.from, o.to
	return c
}

func (p *parser) or() operand {
	from, l := p.next.from, p.and()
	for p.accept("OR") {
		r := p.and()
		l = p.spans(from, either(p.asCondition(l), p.asCondition(r), value.yes))
	}
	return l
}

func (p *parser) and() operand {
	from, l := p.next.from, p.equality()
	for p.accept("AND") {
		r := p.equality()
		l = p.spans(from, either(p.asCondition(l), p.asCondition(r), value.no))
	}
	return l
}

// either is OR or AND: one side that settles it is enough, and what it settles is its own
// value. Two that do not and are known are the opposite.
func either(l, r operand, settles func(value) bool) operand {
	return condition(func(props []byte) value {
		a := l.eval(props)
		if a.kind == failed || settles(a) {
			return a
		}
		b := r.eval(props)
		if b.kind == failed || settles(b) || a.kind != unknown {
			return b
		}
		return a
	})
}

func not(o operand) operand {
	return condition(func(props []byte) value {
		v := o.eval(props)
		if v.kind == boolean {
			v.n = 1 - v.n
		}
		return v
	})
}

func (p *parser) equality() operand {
	from, l := p.next.from, p.comparison()
	for {
		switch {
		case p.accept("="):
			l = p.equal(l, p.comparison())
		case p.accept("<>"):
			l = not(p.equal(l, p.comparison()))
		case p.accept("IS"):
			isNot := p.accept("NOT")
			p.expect("NULL")
			if l = equals(l, constant(value{})); isNot {
				l = not(l)
			}
		default:
			return l
		}
		l = p.spans(from, l)
	}
}

func (p *parser) equal(l, r operand) operand {
	for _, o := range []operand{l, r} {
		if o.constant && o.value.kind == unknown {
			return p.fail("'%s' cannot be compared.", p.source(o))
		}
	}
	if l.constant && r.constant && l.condition && !r.condition {
		return p.fail("'%s' cannot be compared with '%s'", p.source(l), p.source(r))
	}
	return equals(l, r)
}

// equals is true of two that are unknown, which is how IS NULL comes about.
func equals(l, r operand) operand {
	return condition(func(props []byte) value {
		a, b := l.eval(props), r.eval(props)
		switch {
		case a.kind == failed || b.kind == failed:
			return value{kind: failed}
		case a.kind == unknown && b.kind == unknown:
			return truth(true)
		case a.kind == unknown:
			return a
		case b.kind == unknown:
			return truth(false)
		}
		order, ok := compare(a, b)
		if !ok {
			return value{kind: failed}
		}
		return truth(order == 0)
	})
}

// behindNot are the comparisons that can be denied by a word of their own.
var behindNot = []string{"CONTAINS", "STARTSWITH", "ENDSWITH", "BETWEEN", "IN"}

func (p *parser) comparison() operand {
	from, l := p.next.from, p.unary()
	for {
		isNot := p.accept("NOT")
		if isNot && !slices.Contains(behindNot, p.next.is) {
			p.expect(behindNot...)
		}
		switch op := p.next.is; op {
		case ">", ">=", "<", "<=":
			p.take()
			l = p.ordered(l, op, p.unary())
		case "CONTAINS", "STARTSWITH", "ENDSWITH":
			p.take()
			l = search(l, op, p.text(), isNot)
		case "BETWEEN":
			p.take()
			low := p.unary()
			p.expect("AND")
			l = p.between(l, low, p.unary(), isNot)
		case "IN":
			p.take()
			l = p.in(l, isNot)
		default:
			return l
		}
		l = p.spans(from, l)
	}
}

// ordered compares by order, of which constants that are no numbers have none.
func (p *parser) ordered(l operand, op string, r operand) operand {
	for _, o := range []operand{l, r} {
		number := o.value.kind == integer || o.value.kind == long || o.value.kind == double
		if o.condition || o.constant && !number {
			return p.fail("Value '%s' cannot be compared.", p.source(o))
		}
	}
	return condition(func(props []byte) value {
		a := l.eval(props)
		if a.kind == unknown || a.kind == failed {
			return a
		}
		b := r.eval(props)
		if b.kind == unknown || b.kind == failed {
			return b
		}
		ok, also := true, true
		if a.kind == text && b.kind == text { // texts have no order: they must be numbers
			a, ok = a.as(double)
			b, also = b.as(double)
		}
		order, comparable := compare(a, b)
		if !ok || !also || !comparable {
			return value{kind: failed}
		}
		return truth(order < 0 && op[0] == '<' || order > 0 && op[0] == '>' || order == 0 && len(op) == 2)
	})
}

func (p *parser) between(o, low, high operand, isNot bool) operand {
	if low.constant && high.constant && !isNot && p.err == nil {
		if low.value.kind == unknown || high.value.kind == unknown {
			return p.fail("Illegal values of between, values can not be null!")
		}
		if order, ok := compare(high.value, low.value); !ok || order < 0 {
			return p.fail("Illegal values of between, left value(%s) must less than or equal to "+
				"right value(%s)", p.source(low), p.source(high))
		}
	}
	if isNot {
		return either(p.ordered(o, "<", low), p.ordered(o, ">", high), value.yes)
	}
	return either(p.ordered(o, ">=", low), p.ordered(o, "<=", high), value.no)
}

// search looks for a part of a text. There is no empty one, and what is no text has none
// and lacks none.
func search(o operand, op string, part []byte, isNot bool) operand {
	has := map[string]func(s, part []byte) bool{"CONTAINS": bytes.Contains, "STARTSWITH": bytes.HasPrefix,
		"ENDSWITH": bytes.HasSuffix}[op]
	return condition(func(props []byte) value {
		v := o.eval(props)
		if v.kind == failed {
			return v
		}
		return truth(len(part) > 0 && v.kind == text && has(v.s, part) != isNot)
	})
}

func (p *parser) in(o operand, isNot bool) operand {
	p.expect("(")
	among := map[string]bool{string(p.text()): true}
	for p.accept(",") {
		among[string(p.text())] = true
	}
	p.expect(")")
	if !o.property {
		return p.fail("Expected a property for In expression, got: %s", p.source(o))
	}
	return condition(func(props []byte) value {
		v := o.eval(props)
		if v.kind != text {
			return v
		}
		return truth(among[string(v.s)] != isNot)
	})
}

func (p *parser) text() []byte {
	t := p.expect(tokenText)
	if t.is != tokenText {
		return nil
	}
	return []byte(strings.ReplaceAll(p.s[t.from+1:t.to-1], "''", "'"))
}

func (p *parser) unary() operand {
	if p.nest++; p.nest > nestMax {
		return p.fail("expression is nested more than %d levels deep", nestMax)
	}
	defer func() { p.nest-- }()
	from := p.next.from
	switch {
	case p.accept("+"):
		return p.unary()
	case p.accept("-"):
		o := p.unary()
		return p.spans(from, operand{eval: func(props []byte) value { return o.eval(props).negative() }})
	case p.accept("NOT"):
		return p.spans(from, not(p.asCondition(p.unary())))
	}
	return p.primary()
}

func constant(v value) operand {
	return operand{eval: func([]byte) value { return v }, constant: true, value: v,
		condition: v.kind == boolean || v.kind == unknown}
}

func (p *parser) primary() operand {
	from := p.next.from
	if p.next.is == tokenText {
		return p.spans(from, constant(value{kind: text, s: p.text()}))
	}
	t := p.expect(tokenName, tokenInteger, tokenFloat, "TRUE", "FALSE", "NULL", "(")
	word := p.s[t.from:t.to]
	switch t.is {
	case tokenName:
		return p.spans(from, operand{property: true, eval: func(props []byte) value {
			if s := wire.Prop(props, word); len(s) > 0 { // brokers drop those that are empty
				return value{kind: text, s: s}
			}
			return value{}
		}})
	case "TRUE", "FALSE":
		return p.spans(from, constant(truth(t.is == "TRUE")))
	case "NULL":
		return p.spans(from, constant(value{}))
	case "(":
		o := p.or()
		p.expect(")")
		return o
	case tokenInteger:
		return p.spans(from, p.integer(word))
	case tokenFloat:
		f, err := strconv.ParseFloat(word, 64)
		if err != nil || f < math.SmallestNonzeroFloat64 { // 0.0 is refused too
			return p.fail("number %s is out of range (%g to %g)", word, math.SmallestNonzeroFloat64, math.MaxFloat64)
		}
		return p.spans(from, constant(value{kind: double, f: f}))
	}
	return operand{eval: func([]byte) value { return value{kind: failed} }}
}

func (p *parser) integer(word string) operand {
	n, err := strconv.ParseInt(strings.TrimRight(word, "lL"), 10, 64)
	if err != nil {
		return p.fail("%s is not a valid 64-bit integer", word)
	}
	v := value{kind: long, n: n}
	if n == int64(int32(n)) {
		v.kind = integer
	}
	return constant(v)
}
