package pcre

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"regexp/syntax"
	"slices"
)

// re2SizeMax limits the characters and operators of a new RE2 pattern, with its repetitions written out.
const re2SizeMax = 10000

const errTooLarge syntax.ErrorCode = "pattern is too large; shorten it or lower its repetition counts"

// Regexp is a compiled pattern. It is safe for concurrent use.
type Regexp struct {
	re2      *regexp.Regexp // nil for an extended pattern
	extended *program
	size     int
}

// Compile compiles a pattern from a request. Its errors have the type *syntax.Error.
func Compile(pattern string) (*Regexp, error) { return compile(pattern, re2SizeMax) }

// CompileStored is like Compile, but does not limit the size of an RE2 pattern, which an earlier release may have stored.
func CompileStored(pattern string) (*Regexp, error) { return compile(pattern, math.MaxInt) }

// extensionErrors are the errors with which RE2 rejects syntax that only PCRE has.
var extensionErrors = []syntax.ErrorCode{syntax.ErrInvalidPerlOp, syntax.ErrInvalidNamedCapture, syntax.ErrInvalidEscape,
	syntax.ErrInvalidRepeatOp}

func compile(pattern string, sizeMax int) (*Regexp, error) {
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err == nil {
		size := expandedSize(tree)
		if size > sizeMax {
			return nil, tooLarge(pattern)
		}
		re2, err := regexp.Compile(pattern)
		return &Regexp{re2: re2, size: size}, err
	}
	if e, ok := errors.AsType[*syntax.Error](err); !ok || !slices.Contains(extensionErrors, e.Code) {
		return nil, err
	}
	extended, err := compileExtended(pattern)
	if err != nil {
		return nil, err
	}
	return &Regexp{extended: extended, size: len(extended.states)}, nil
}

// IsExtended reports whether a pattern is valid, but not in RE2 syntax.
func IsExtended(pattern string) bool {
	re, err := CompileStored(pattern)
	return err == nil && re.extended != nil
}

// MatchString reports whether the pattern matches any part of name. If name has more than 255 bytes, an extended
// pattern can reach its step limit, and then does not match. A match must therefore allow, and never deny.
func (re *Regexp) MatchString(name string) bool {
	if re.re2 != nil {
		return re.re2.MatchString(name)
	}
	return match(re.extended, name)
}

// Match is like MatchString.
func (re *Regexp) Match(name []byte) bool {
	if re.re2 != nil {
		return re.re2.Match(name)
	}
	return match(re.extended, name)
}

// Cost estimates how many steps matching name takes in the worst case. A step takes about 10 ns.
func (re *Regexp) Cost(name string) int { return re.size * (len(name) + 1) }

func expandedSize(tree *syntax.Regexp) int {
	if tree.Op == syntax.OpLiteral {
		return len(tree.Rune)
	}
	size := 1
	for _, sub := range tree.Sub {
		size += expandedSize(sub)
	}
	if tree.Op == syntax.OpRepeat {
		size *= max(tree.Min, tree.Max, 1)
	}
	return size
}

func tooLarge(pattern string) error {
	return &syntax.Error{Code: errTooLarge, Expr: fmt.Sprintf("%.100s", pattern)}
}
