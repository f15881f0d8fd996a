package doctor

import (
	"regexp"
	"strings"

	"trine/internal/util/textfile"
)

// block is a statement in the configuration of keepalived or conntrackd: words, and optionally statements in braces.
type block struct {
	words    []string
	children []*block
}

// blockToken matches a comment, a quoted string, a brace, the end of a line, or a word.
var blockToken = regexp.MustCompile(`[#!].*|"[^"\n]*"|[{}\n]|[^\s{}]+`)

// readBlocks returns a block whose children are the statements of a file.
func readBlocks(name string) (*block, error) {
	text, err := textfile.ReadUnchecked(name, textfile.SmallMax)
	return parseBlocks(string(text)), err
}

// parseBlocks accepts any text, because the programs themselves report syntax errors.
func parseBlocks(text string) *block {
	root := &block{}
	open := []*block{root}
	var last *block // a brace on a later line also belongs to it
	inStatement := false
	for _, token := range blockToken.FindAllString(text, -1) {
		switch token[0] {
		case '#', '!', '\n':
			inStatement = false
		case '{':
			if last == nil {
				last = &block{}
			}
			open, last, inStatement = append(open, last), nil, false
		case '}':
			open, last, inStatement = open[:max(len(open)-1, 1)], nil, false
		default:
			if !inStatement {
				parent := open[len(open)-1]
				last, inStatement = &block{}, true
				parent.children = append(parent.children, last)
			}
			last.words = append(last.words, strings.Trim(token, `"`))
		}
	}
	return root
}

// word returns the statement's word with an index, or "".
func (b *block) word(i int) string {
	if i < len(b.words) {
		return b.words[i]
	}
	return ""
}

// find returns the statements at a path of keywords. Case is ignored.
func (b *block) find(path ...string) []*block {
	if len(path) == 0 {
		return []*block{b}
	}
	var found []*block
	for _, child := range b.children {
		if strings.EqualFold(child.word(0), path[0]) {
			found = append(found, child.find(path[1:]...)...)
		}
	}
	return found
}

// value returns the argument of the first statement at a path, or "".
func (b *block) value(path ...string) string {
	if found := b.find(path...); len(found) > 0 {
		return found[0].word(1)
	}
	return ""
}

// items returns the first word of each statement in the blocks at a path.
func (b *block) items(path ...string) (items []string) {
	for _, list := range b.find(path...) {
		for _, item := range list.children {
			items = append(items, item.word(0))
		}
	}
	return items
}
