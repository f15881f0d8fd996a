package pcre

import "slices"

type nodeKind uint8

const (
	byteNode nodeKind = iota
	anchorNode
	sequenceNode
	choiceNode
	repeatNode
	lookaroundNode
)

// unbounded is the maximum of a repetition such as a+.
const unbounded = -1

// node is a part of an extended pattern. Captures and greediness are omitted, because they do not affect whether a
// pattern matches.
type node struct {
	kind            nodeKind
	children        []*node // a repetition and a lookaround have exactly one
	bytes           byteSet
	anchor          anchor
	min, max        int
	behind, negated bool
}

// width returns the number of bytes that n consumes, and whether that number is the same for all matches.
func (n *node) width() (width int, fixed bool) {
	switch n.kind {
	case byteNode:
		return 1, true
	case anchorNode, lookaroundNode:
		return 0, true
	case repeatNode:
		width, fixed = n.children[0].width()
		skipsGroup := n.max == 0 && n.children[0].kind != byteNode // PCRE does not consider that fixed
		return width * n.min, fixed && n.min == n.max && !skipsGroup
	}
	for i, child := range n.children {
		w, ok := child.width()
		switch {
		case !ok:
			return 0, false
		case n.kind == sequenceNode || i == 0:
			width += w
		case w != width:
			return 0, false
		}
	}
	return width, true
}

// floats reports whether a match of n might begin after the start of the name.
func (n *node) floats() bool {
	switch n.kind {
	case anchorNode:
		return n.anchor != textStart
	case sequenceNode:
		return len(n.children) == 0 || n.children[0].floats()
	case choiceNode:
		return slices.ContainsFunc(n.children, (*node).floats)
	}
	return true
}

// anchor is a condition on the bytes around a position. Its value is the character that denotes it.
type anchor byte

const (
	textStart      anchor = 'A'
	textEnd        anchor = 'z'
	lastLineEnd    anchor = 'Z'
	lineStart      anchor = '^'
	lineEnd        anchor = '$'
	wordBoundary   anchor = 'b'
	noWordBoundary anchor = 'B'
)

func (a anchor) matches(text []byte, pos int) bool {
	atStart, atEnd := pos == 0, pos == len(text)
	switch a {
	case textStart:
		return atStart
	case textEnd:
		return atEnd
	case lastLineEnd:
		return atEnd || pos == len(text)-1 && text[pos] == '\n'
	case lineStart:
		return atStart || !atEnd && text[pos-1] == '\n'
	case lineEnd:
		return atEnd || text[pos] == '\n'
	}
	wordBefore, wordAfter := !atStart && wordBytes.has(text[pos-1]), !atEnd && wordBytes.has(text[pos])
	if wordBefore == wordAfter {
		return a == noWordBoundary
	}
	return a == wordBoundary
}
