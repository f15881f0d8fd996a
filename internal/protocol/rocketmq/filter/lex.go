package filter

import (
	"fmt"
	"strings"
)

// token is a piece of an expression. Reserved words are in capitals; the other kinds are
// below, and what is one sign or two is itself.
type token struct {
	is       string
	from, to int // in the source
}

const (
	tokenEnd     = "end of expression"
	tokenName    = "a property name"
	tokenText    = "a string"
	tokenInteger = "an integer"
	tokenFloat   = "a number"
)

var reserved = map[string]bool{"NOT": true, "AND": true, "OR": true, "BETWEEN": true, "IN": true,
	"TRUE": true, "FALSE": true, "NULL": true, "IS": true, "CONTAINS": true, "STARTSWITH": true,
	"ENDSWITH": true}

// lex gives the token that follows byte at of s.
func lex(s string, at int) (token, error) {
	at = skip(s, at)
	if at == len(s) {
		return token{tokenEnd, at, at}, nil
	}
	rest := s[at:]
	if c := rest[0]; c == '\'' {
		if n := textLen(rest); n > 0 {
			return token{tokenText, at, at + n}, nil
		}
		return token{}, fmt.Errorf("unterminated string starting at %s", place(s, at))
	} else if letter(c) {
		n := span(rest, func(c byte) bool { return letter(c) || digit(c) })
		if word := strings.ToUpper(rest[:n]); reserved[word] {
			return token{word, at, at + n}, nil
		}
		return token{tokenName, at, at + n}, nil
	}
	if n, is := number(rest); n > 0 {
		return token{is, at, at + n}, nil
	}
	for _, sign := range []string{"<>", ">=", "<=", "=", ">", "<", "(", ")", ",", "+", "-"} {
		if strings.HasPrefix(rest, sign) {
			return token{sign, at, at + len(sign)}, nil
		}
	}
	r := []rune(rest[:min(len(rest), 4)])[0]
	return token{}, fmt.Errorf("unexpected character %q at %s", r, place(s, at))
}

// place says where a byte stands.
func place(s string, at int) string {
	line := strings.Count(s[:at], "\n") + 1
	return fmt.Sprintf("line %d, column %d", line, at-strings.LastIndexByte(s[:at], '\n'))
}

// skip passes over spaces and comments. One that has no end is none.
func skip(s string, at int) int {
	for at < len(s) {
		end := -1
		switch rest := s[at:]; {
		case strings.IndexByte(" \t\n\r\f", s[at]) >= 0:
			end = 1
		case strings.HasPrefix(rest, "--"):
			end = strings.IndexAny(rest, "\n\r") + 1
		case strings.HasPrefix(rest, "/*"):
			if end = strings.Index(rest[2:], "*/"); end >= 0 {
				end += 4
			}
		}
		if end <= 0 {
			return at
		}
		at += end
	}
	return at
}

func letter(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c == '_' || c == '$'
}

func digit(c byte) bool { return c >= '0' && c <= '9' }

func span(s string, is func(byte) bool) int {
	n := 0
	for n < len(s) && is(s[n]) {
		n++
	}
	return n
}

// textLen gives the length of a text with its quotes, of which two within are one.
func textLen(s string) int {
	for i := 1; i < len(s); i++ {
		if s[i] != '\'' {
			continue
		}
		if i+1 == len(s) || s[i+1] != '\'' {
			return i + 1
		}
		i++
	}
	return 0
}

// number gives the length of the number at the beginning of s, 0 where there is none. An
// integer does not begin with 0, unless it is that.
func number(s string) (int, string) {
	whole := span(s, digit)
	n, is := whole, tokenInteger
	if n < len(s) && s[n] == '.' {
		if part := span(s[n+1:], digit); whole > 0 || part > 0 {
			n, is = n+1+part, tokenFloat
		}
	}
	if n > 0 && n < len(s) && (s[n] == 'e' || s[n] == 'E') {
		e := n + 1
		if e < len(s) && (s[e] == '+' || s[e] == '-') {
			e++
		}
		if digits := span(s[e:], digit); digits > 0 {
			n, is = e+digits, tokenFloat
		}
	}
	switch {
	case is == tokenFloat || n == 0:
	case s[0] == '0':
		n = 1
	case n < len(s) && (s[n] == 'l' || s[n] == 'L'):
		n++
	}
	return n, is
}
