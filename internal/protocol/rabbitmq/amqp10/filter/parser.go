package filter

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// The binary operators, from the lowest precedence to the highest. NOT ranks between AND and the comparisons.
var (
	disjunctions = map[string]operator{"OR": opOr}
	conjunctions = map[string]operator{"AND": opAnd}
	comparisons  = map[string]operator{"=": opEqual, "<>": opNotEqual, "!=": opNotEqual,
		"<": opLess, "<=": opLessOrEqual, ">": opGreater, ">=": opGreaterOrEqual}
	sums     = map[string]operator{"+": opAdd, "-": opSubtract}
	products = map[string]operator{"*": opMultiply, "/": opDivide, "%": opRemainder}
	signs    = map[string]operator{"+": opPlus, "-": opNegate}
)

// parser is a recursive descent parser. After an error it sees only the end of the input, so every rule returns.
type parser struct {
	tokens     []token
	expression *Expression
	err        error
}

// compileSQL compiles the text of an SQL filter.
func compileSQL(sql string) (*Expression, error) {
	tokens, err := tokenize(sql)
	if err != nil {
		return nil, err
	}
	p := parser{tokens: tokens, expression: &Expression{}}
	p.expression.root = p.condition()
	if p.tokens[0].kind != tokenEnd {
		p.unexpected("an operator")
	}
	if p.err != nil {
		return nil, p.err
	}
	return p.expression, nil
}

func (p *parser) fail(err error) {
	if p.err == nil {
		p.err, p.tokens = err, p.tokens[len(p.tokens)-1:]
	}
}

func (p *parser) unexpected(want string) {
	if t := p.tokens[0]; t.kind == tokenEnd {
		p.fail(fmt.Errorf("expected %s at the end of the expression", want))
	} else {
		p.fail(fmt.Errorf("expected %s, found %.20q", want, t.text))
	}
}

func (p *parser) accept(keyword string) bool {
	if t := p.tokens[0]; t.kind != tokenKeyword || t.text != keyword {
		return false
	}
	p.tokens = p.tokens[1:]
	return true
}

func (p *parser) expect(keyword string) {
	if !p.accept(keyword) {
		p.unexpected(keyword)
	}
}

func (p *parser) acceptOperator(operators map[string]operator) (operator, bool) {
	op, ok := operators[p.tokens[0].text]
	return op, ok && p.accept(p.tokens[0].text)
}

// chain parses operands that are joined by left-associative operators.
func (p *parser) chain(operators map[string]operator, operand func() *node) *node {
	left := operand()
	for {
		op, ok := p.acceptOperator(operators)
		if !ok {
			return left
		}
		left = apply(op, left, operand())
	}
}

func (p *parser) condition() *node   { return p.chain(disjunctions, p.conjunction) }
func (p *parser) conjunction() *node { return p.chain(conjunctions, p.negation) }
func (p *parser) sum() *node         { return p.chain(sums, p.product) }
func (p *parser) product() *node     { return p.chain(products, p.signed) }

func (p *parser) negation() *node {
	if p.accept("NOT") {
		return apply(opNot, p.negation())
	}
	return p.predicate()
}

func (p *parser) predicate() *node {
	first := p.tokens[0].kind
	left := p.sum()
	if op, ok := p.acceptOperator(comparisons); ok {
		return apply(op, left, p.sum())
	}
	isName := left.op == opField && first != tokenKeyword // not in parentheses
	nullTest := isName && p.accept("IS")
	negated := p.accept("NOT")
	switch {
	case nullTest:
		p.expect("NULL")
		left = apply(opIsNull, left)
	case p.accept("LIKE"):
		left = p.like(left)
	case p.accept("IN"):
		left = p.in(left)
	case negated:
		p.unexpected("LIKE or IN")
	}
	if negated {
		return apply(opNot, left)
	}
	return left
}

func (p *parser) like(subject *node) *node {
	source, escape := p.stringLiteral(), noEscape
	if p.accept("ESCAPE") {
		s := p.stringLiteral()
		if utf8.RuneCountInString(s) != 1 {
			p.fail(fmt.Errorf("ESCAPE requires one character, found %.20q", s))
		}
		escape, _ = utf8.DecodeRuneInString(s)
	}
	n := apply(opLike, subject)
	var err error
	if n.pattern, err = compilePattern(source, escape); err != nil {
		p.fail(err)
	}
	return n
}

func (p *parser) stringLiteral() string {
	t := p.tokens[0]
	if t.kind != tokenString {
		p.unexpected("a string")
		return ""
	}
	p.tokens = p.tokens[1:]
	return t.text
}

func (p *parser) in(subject *node) *node {
	p.expect("(")
	n := apply(opIn, subject, p.sum())
	for p.accept(",") {
		n.operands = append(n.operands, p.sum())
	}
	p.expect(")")
	return n
}

func (p *parser) signed() *node {
	if op, ok := p.acceptOperator(signs); ok {
		return apply(op, p.primary())
	}
	return p.primary()
}

func (p *parser) primary() *node {
	t := p.tokens[0]
	switch {
	case p.accept("("):
		n := p.condition()
		p.expect(")")
		return n
	case p.accept("UTC"):
		p.expect("(")
		p.expect(")")
		return apply(opNow)
	case t.kind == tokenEnd || t.kind == tokenKeyword:
		p.unexpected("a name or a value")
		return literal(value{})
	}
	p.tokens = p.tokens[1:]
	switch t.kind {
	case tokenName:
		return &node{op: opField, field: p.expression.applicationProperty(t.text)}
	case tokenQualified:
		return &node{op: opField, field: p.qualifiedField(t.text)}
	}
	return literal(t.value)
}

func (p *parser) qualifiedField(qualified string) *field {
	section, name, _ := strings.Cut(qualified, ".")
	switch section {
	case "a", "application_properties":
		return p.expression.applicationProperty(name)
	case "h", "header":
		if name == "priority" {
			return &p.expression.priority
		}
	case "p", "properties":
		if property, ok := propertyNamed(strings.ReplaceAll(name, "_", "-")); ok {
			return p.expression.property(property)
		}
	}
	p.fail(fmt.Errorf("unsupported field %q", qualified))
	return nil
}
