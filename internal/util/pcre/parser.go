package pcre

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
)

const (
	patternBytesMax = 8192
	depthMax        = 100
)

const (
	errBackreference syntax.ErrorCode = "backreferences are not supported"
	errAtomic        syntax.ErrorCode = "atomic groups and possessive quantifiers are not supported"
	errLookbehind    syntax.ErrorCode = "each alternative of a lookbehind must have a fixed length"
	errEscape        syntax.ErrorCode = "invalid or unsupported escape sequence"
	errClass         syntax.ErrorCode = "invalid or unsupported POSIX class"
)

var (
	// Versions of PCRE disagree on whether {,2} and {1, 2} are text, so these count as quantifiers and are rejected.
	quantifierSyntax = regexp.MustCompile(`^(?:[*+?]|\{[\s,]*\d[\d\s,]*\})`)
	lookaroundSyntax = regexp.MustCompile(`^\(\?<?[=!]`)
	namedGroupSyntax = regexp.MustCompile(`^\(\?P?<[A-Za-z_]\w{0,31}>`)
	flagsSyntax      = regexp.MustCompile(`^\(\?[imsU]*(?:-[imsU]+)?[:)]`)
	anchorSyntax     = regexp.MustCompile(`^\\[AzZbB]`)
)

type flags struct{ ignoreCase, multiline, dotAll bool }

// parser is a recursive descent parser for extended patterns. It rejects all syntax that it does not know.
type parser struct {
	rest   string // the unread part of the pattern
	flags  flags
	depth  int
	groups []string // the names of groups so far
	err    error
}

func parse(pattern string) (*node, error) {
	if len(pattern) > patternBytesMax {
		return nil, tooLarge(pattern)
	}
	p := parser{rest: pattern}
	tree := p.choice()
	if p.rest != "" {
		p.fail(syntax.ErrUnexpectedParen, pattern)
	}
	return tree, p.err
}

// fail records the first error, and discards the remaining input so that all loops end.
func (p *parser) fail(code syntax.ErrorCode, text string) {
	if p.err == nil {
		p.err = &syntax.Error{Code: code, Expr: text}
	}
	p.rest = ""
}

func (p *parser) at(prefix string) bool { return strings.HasPrefix(p.rest, prefix) }

// peek returns up to n bytes of input.
func (p *parser) peek(n int) string { return p.rest[:min(n, len(p.rest))] }

// take consumes up to n bytes of input.
func (p *parser) take(n int) string {
	text := p.peek(n)
	p.rest = p.rest[len(text):]
	return text
}

// takeToken consumes the input that token matches, if any.
func (p *parser) takeToken(token *regexp.Regexp) string { return p.take(len(token.FindString(p.rest))) }

func (p *parser) choice() *node {
	n := &node{kind: choiceNode, children: []*node{p.sequence()}}
	for p.at("|") {
		p.take(1)
		n.children = append(n.children, p.sequence())
	}
	return n
}

func (p *parser) sequence() *node {
	n := &node{kind: sequenceNode}
	for p.rest != "" && !p.at("|") && !p.at(")") {
		item := p.atom()
		if item == nil {
			continue
		}
		if item.kind != anchorNode && item.kind != lookaroundNode {
			item = p.repetition(item)
		}
		n.children = append(n.children, item)
	}
	return n
}

// atom parses one item of a sequence. It returns nil if the item only sets flags.
func (p *parser) atom() *node {
	switch {
	case quantifierSyntax.MatchString(p.rest):
		p.fail(syntax.ErrMissingRepeatArgument, quantifierSyntax.FindString(p.rest))
		return nil
	case p.at("("):
		return p.group()
	case p.at("^"):
		return p.lineAnchor(textStart, lineStart)
	case p.at("$"):
		return p.lineAnchor(lastLineEnd, lineEnd)
	case anchorSyntax.MatchString(p.rest):
		return &node{kind: anchorNode, anchor: anchor(p.take(2)[1])}
	}
	return &node{kind: byteNode, bytes: p.character()}
}

func (p *parser) lineAnchor(normal, multiline anchor) *node {
	p.take(1)
	if p.flags.multiline {
		return &node{kind: anchorNode, anchor: multiline}
	}
	return &node{kind: anchorNode, anchor: normal}
}

// repetition applies the next quantifier to item, if there is one.
func (p *parser) repetition(item *node) *node {
	quantifier := p.takeToken(quantifierSyntax)
	if quantifier == "" {
		return item
	}
	low, high, ok := repetitionCounts(quantifier)
	switch {
	case !ok:
		p.fail(syntax.ErrInvalidRepeatSize, quantifier)
	case p.at("+"):
		p.fail(errAtomic, quantifier+"+")
	case p.at("?"):
		p.take(1)
	}
	return &node{kind: repeatNode, children: []*node{item}, min: low, max: high}
}

func repetitionCounts(quantifier string) (low, high int, ok bool) {
	switch quantifier {
	case "*":
		return 0, unbounded, true
	case "+":
		return 1, unbounded, true
	case "?":
		return 0, 1, true
	}
	first, second, isRange := strings.Cut(strings.Trim(quantifier, "{}"), ",")
	low, err := strconv.Atoi(first)
	switch {
	case err != nil || !isRange:
		return low, low, err == nil
	case second == "":
		return low, unbounded, true
	}
	high, err = strconv.Atoi(second)
	return low, high, err == nil && low <= high
}

func (p *parser) group() *node {
	start, outer := p.rest, p.flags
	switch {
	case lookaroundSyntax.MatchString(p.rest):
		return p.lookaround()
	case flagsSyntax.MatchString(p.rest):
		opening := p.takeToken(flagsSyntax)
		p.flags.apply(opening)
		if strings.HasSuffix(opening, ")") {
			return nil
		}
	case namedGroupSyntax.MatchString(p.rest):
		opening := p.takeToken(namedGroupSyntax)
		_, name, _ := strings.Cut(opening, "<")
		if slices.Contains(p.groups, name) {
			p.fail(syntax.ErrInvalidNamedCapture, opening)
		}
		p.groups = append(p.groups, name)
	case p.at("(?>"):
		p.fail(errAtomic, "(?>")
	case p.at("(?P="):
		p.fail(errBackreference, "(?P=")
	case p.at("(?"):
		p.fail(syntax.ErrInvalidPerlOp, p.peek(3))
	default:
		p.take(1)
	}
	return p.groupBody(start, outer)
}

// groupBody parses the rest of the group that begins at start, and restores the outer flags.
func (p *parser) groupBody(start string, outer flags) *node {
	if p.depth == depthMax {
		p.fail(syntax.ErrNestingDepth, start)
	}
	p.depth++
	body := p.choice()
	p.depth--
	if !p.at(")") {
		p.fail(syntax.ErrMissingParen, start)
	}
	p.take(1)
	p.flags = outer
	return body
}

func (p *parser) lookaround() *node {
	start := p.rest
	opening := p.takeToken(lookaroundSyntax)
	body := p.groupBody(start, p.flags)
	n := &node{kind: lookaroundNode, children: []*node{body},
		behind: strings.Contains(opening, "<"), negated: strings.Contains(opening, "!")}
	for _, alternative := range body.children {
		if _, fixed := alternative.width(); n.behind && !fixed { // RabbitMQ rejects it too
			p.fail(errLookbehind, strings.TrimSuffix(start, p.rest))
		}
	}
	return n
}

// apply sets and clears the flags in a text such as "(?i-s)".
func (f *flags) apply(text string) {
	enable := true
	for _, letter := range text {
		switch letter {
		case '-':
			enable = false
		case 'i':
			f.ignoreCase = enable
		case 'm':
			f.multiline = enable
		case 's':
			f.dotAll = enable
		}
	}
}
