package pcre

import (
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"
)

var (
	hexSyntax           = regexp.MustCompile(`^\\x(?:[[:xdigit:]]{2}|\{[[:xdigit:]]{1,2}\})`)
	backreferenceSyntax = regexp.MustCompile(`^\\[1-9gk]`)
	reservedEscape      = regexp.MustCompile(`^\\(?:[[:alnum:]]|$)`)
	// posixSyntax includes collating elements such as [.a.], which PCRE rejects.
	posixSyntax = regexp.MustCompile(`^\[(?::(?:\\\]|[^]])*:|\.(?:\\\]|[^]])*\.|=(?:\\\]|[^]])*=)\]`)
)

var controlEscapes = map[string]byte{`\a`: '\a', `\e`: 0x1b, `\f`: '\f', `\n`: '\n', `\r`: '\r', `\t`: '\t'}

// character parses an item that matches one byte.
func (p *parser) character() byteSet {
	switch {
	case p.at("["):
		return p.bracketClass()
	case p.at("."):
		p.take(1)
		if p.flags.dotAll {
			return byteSet{}.complement()
		}
		return byteRanges('\n', '\n').complement()
	}
	class, ok := p.namedClass()
	if ok {
		return class
	}
	b := p.literal()
	return p.byteRange(b, b)
}

func (p *parser) byteRange(first, last byte) byteSet {
	if p.flags.ignoreCase {
		return byteRanges(first, last).bothCases()
	}
	return byteRanges(first, last)
}

// literal parses a byte or its escape sequence. The input must not be empty.
func (p *parser) literal() byte {
	switch {
	case !p.at(`\`):
		return p.take(1)[0]
	case controlEscapes[p.peek(2)] != 0:
		return controlEscapes[p.take(2)]
	case hexSyntax.MatchString(p.rest):
		value, _ := strconv.ParseUint(strings.Trim(p.takeToken(hexSyntax), `\x{}`), 16, 8) // hexSyntax has checked it
		return byte(value)
	case backreferenceSyntax.MatchString(p.rest):
		p.fail(errBackreference, p.peek(2))
		return 0
	case reservedEscape.MatchString(p.rest):
		p.fail(errEscape, p.peek(2))
		return 0
	}
	return p.take(2)[1]
}

// namedClass parses a class such as \d or [:digit:], if there is one.
func (p *parser) namedClass() (class byteSet, ok bool) {
	if class, ok := escapeClasses[p.peek(2)]; ok {
		p.take(2)
		return class, true
	}
	name := p.takePOSIXName()
	if name == "" {
		return class, false
	}
	if p.flags.ignoreCase && (name == "[:lower:]" || name == "[:upper:]") {
		name = "[:alpha:]"
	}
	class, known := posixClasses[name]
	if !known {
		p.fail(errClass, name)
	}
	return class, true
}

// takePOSIXName consumes a text such as [:digit:], if there is one. It limits the search to keep parsing linear.
func (p *parser) takePOSIXName() string {
	const nameBytesMax = 64
	if !p.at("[") {
		return ""
	}
	return p.take(len(posixSyntax.FindString(p.peek(nameBytesMax))))
}

func (p *parser) bracketClass() (set byteSet) {
	start := p.rest
	misplaced := p.takePOSIXName()
	if misplaced != "" {
		p.fail(errClass, misplaced)
	}
	p.take(1)
	negated := p.at("^")
	if negated {
		p.take(1)
	}
	for first := true; first || !p.at("]"); first = false {
		if p.rest == "" {
			p.fail(syntax.ErrMissingBracket, start)
			break
		}
		set = set.union(p.classMember())
	}
	p.take(1)
	if negated {
		return set.complement()
	}
	return set
}

// classMember parses a byte, a range or a named class between brackets.
func (p *parser) classMember() byteSet {
	start := p.rest
	class, ok := p.namedClass()
	if ok {
		return class
	}
	first := p.literal()
	if !p.at("-") || p.at("-]") || p.rest == "-" {
		return p.byteRange(first, first)
	}
	p.take(1)
	var last byte
	_, endsWithClass := p.namedClass()
	if !endsWithClass {
		last = p.literal()
	}
	if endsWithClass || last < first {
		p.fail(syntax.ErrInvalidCharRange, strings.TrimSuffix(start, p.rest))
	}
	return p.byteRange(first, last)
}
