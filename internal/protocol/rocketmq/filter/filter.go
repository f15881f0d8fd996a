package filter

import (
	"fmt"
	"slices"
	"strings"

	"trine/internal/protocol/rocketmq/wire"
)

// Kinds of expressions.
const (
	Tag   = "TAG" // as is ""
	SQL92 = "SQL92"
)

// ExpressionMax is how long an expression may be: no longer than a message's properties.
const ExpressionMax = wire.PropsBytesMax

// Filter is a subscription's expression. nil wants every message. Safe for any goroutine.
type Filter struct {
	tags []int32 // their hashes: the client compares the tags themselves
	sql  func(props []byte) value
}

// New reads an expression of a kind.
func New(expression, kind string) (*Filter, error) {
	if len(expression) > ExpressionMax {
		return nil, fmt.Errorf("expression is too long: %d bytes, limit is %d", len(expression),
			ExpressionMax)
	}
	switch kind {
	case "", Tag:
		return newTags(expression)
	case SQL92:
		sql, err := parse(expression)
		if err != nil {
			return nil, err
		}
		return &Filter{sql: sql}, nil
	}
	return nil, fmt.Errorf("unknown expression type %q (use %s or %s)", kind, Tag, SQL92)
}

func newTags(expression string) (*Filter, error) {
	expression = strings.TrimSpace(expression)
	if expression == "" || expression == "*" {
		return nil, nil
	}
	f := &Filter{}
	for tag := range strings.SplitSeq(expression, "||") {
		if tag = strings.TrimSpace(tag); tag != "" {
			f.tags = append(f.tags, wire.TagHash([]byte(tag)))
		}
	}
	if len(f.tags) == 0 {
		return nil, fmt.Errorf("expression %q contains no tags", expression)
	}
	return f, nil
}

// Matches says whether the message with these properties is wanted.
func (f *Filter) Matches(props []byte) bool {
	if f == nil {
		return true
	}
	if f.sql != nil {
		return f.sql(props).yes()
	}
	tags := wire.Prop(props, wire.PropTags)
	if tags == nil {
		return false
	}
	h := wire.TagHash(tags)
	return slices.Contains(f.tags, h)
}
