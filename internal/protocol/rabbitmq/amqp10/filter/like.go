package filter

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"
)

// maxWildcardSegment limits the characters between two % signs if one of them is _. Such a segment is searched with
// one bit for each character in a machine word, which keeps the time linear in the length of the subject.
const maxWildcardSegment = 64

// anyCharacter stands for _ in a segment, and noEscape for a missing ESCAPE clause.
const (
	anyCharacter rune = -1
	noEscape     rune = -2
)

// pattern is a LIKE pattern, split at its % signs.
type pattern struct {
	segments  []segment
	needsUTF8 bool
}

// segment is a part of a pattern that matches a fixed number of characters.
type segment struct {
	literal    []byte // if the segment has no _
	characters []rune // otherwise

	// For searching: the positions at which any character fits, and those of each distinct character.
	anywhere  uint64
	distinct  []rune // sorted
	positions []uint64
}

func compilePattern(source string, escape rune) (*pattern, error) {
	parts := [][]rune{nil}
	escaped := false
	for _, c := range source {
		switch {
		case !escaped && c == escape:
			escaped = true
			continue
		case isControl(c):
			return nil, fmt.Errorf("control character %q in LIKE pattern", c)
		case !escaped && c == '%':
			parts = append(parts, nil)
			continue
		case !escaped && c == '_':
			c = anyCharacter
		}
		escaped = false
		parts[len(parts)-1] = append(parts[len(parts)-1], c)
	}
	if escaped {
		return nil, errors.New("LIKE pattern ends with its escape character")
	}
	p := &pattern{needsUTF8: len(parts) > 2}
	for i, part := range parts {
		inner := i > 0 && i < len(parts)-1
		switch {
		case inner && len(part) == 0:
		case !slices.Contains(part, anyCharacter):
			p.segments = append(p.segments, segment{literal: []byte(string(part))})
		case inner && len(part) > maxWildcardSegment:
			return nil, fmt.Errorf("LIKE pattern has _ among more than %d characters between two %% signs",
				maxWildcardSegment)
		default:
			p.needsUTF8 = true
			p.segments = append(p.segments, wildcardSegment(part, inner))
		}
	}
	return p, nil
}

func isControl(c rune) bool { return c < ' ' || c == 0x7f }

func wildcardSegment(characters []rune, searched bool) segment {
	s := segment{characters: characters}
	if !searched {
		return s
	}
	s.distinct = slices.Compact(slices.Sorted(slices.Values(characters)))[1:] // anyCharacter sorts first
	s.positions = make([]uint64, len(s.distinct))
	for i, c := range characters {
		if at, ok := slices.BinarySearch(s.distinct, c); ok {
			s.positions[at] |= 1 << i
		} else {
			s.anywhere |= 1 << i
		}
	}
	return s
}

// match reports whether the pattern matches all of subject. It never backtracks: the first and last segments are
// anchored, and the leftmost match of each other segment leaves the most room for the following ones.
func (p *pattern) match(subject []byte) value {
	if p.needsUTF8 && !utf8.Valid(subject) {
		return value{}
	}
	last := len(p.segments) - 1
	rest, ok := p.segments[0].cutPrefix(subject)
	if !ok || last == 0 {
		return boolean(ok && len(rest) == 0)
	}
	rest, ok = p.segments[last].cutSuffix(rest)
	for i := 1; ok && i < last; i++ {
		rest, ok = p.segments[i].cutFirst(rest)
	}
	return boolean(ok)
}

func (s *segment) cutPrefix(subject []byte) (rest []byte, ok bool) {
	for _, want := range s.characters {
		c, size := utf8.DecodeRune(subject)
		if size == 0 || want != anyCharacter && want != c {
			return nil, false
		}
		subject = subject[size:]
	}
	return bytes.CutPrefix(subject, s.literal)
}

func (s *segment) cutSuffix(subject []byte) (rest []byte, ok bool) {
	for _, want := range slices.Backward(s.characters) {
		c, size := utf8.DecodeLastRune(subject)
		if size == 0 || want != anyCharacter && want != c {
			return nil, false
		}
		subject = subject[:len(subject)-size]
	}
	return bytes.CutSuffix(subject, s.literal)
}

// cutFirst returns what follows the leftmost match of the segment.
func (s *segment) cutFirst(subject []byte) (rest []byte, ok bool) {
	if s.characters == nil {
		_, rest, ok = bytes.Cut(subject, s.literal)
		return rest, ok
	}
	// Shift-and search: bit i of matched is set if the last i+1 characters match the start of the segment.
	var matched uint64
	for len(subject) > 0 {
		c, size := utf8.DecodeRune(subject)
		subject = subject[size:]
		fits := s.anywhere
		if at, ok := slices.BinarySearch(s.distinct, c); ok {
			fits |= s.positions[at]
		}
		matched = (matched<<1 | 1) & fits
		if matched>>(len(s.characters)-1) != 0 {
			return subject, true
		}
	}
	return nil, false
}
