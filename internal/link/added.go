package link

import (
	"trine/internal/core"
	"trine/internal/core/wire"
)

// appendAdded appends the fields of a message that were added since version 6, where one is set.
func appendAdded(dst []byte, m core.Message) []byte {
	if b, ok := m.(*core.Beat); ok {
		return wire.Append(dst, func(c *wire.Coder) { beatFields(b, c) })
	}
	if a, ok := m.(*core.BeatAnswer); ok && a.Duration != 0 {
		return wire.Append(dst, added(m))
	}
	switch b := bodyOf(m).(type) {
	case *core.Enter:
		if b.Tried == 0 {
			return dst
		}
	case *core.SurveyAsk:
		if !b.Cleaned {
			return dst
		}
	case *core.Survey:
		if b.Cleaned == 0 {
			return dst
		}
	case *core.Question, *core.Answered:
	default:
		return dst
	}
	return wire.Append(dst, added(m))
}

// added walks over those fields, by their numbers. Bodies that came later have no others.
func added(m core.Message) func(*wire.Coder) {
	return func(c *wire.Coder) {
		if b, ok := m.(*core.Beat); ok {
			beatFields(b, c)
		}
		if a, ok := m.(*core.BeatAnswer); ok {
			wire.Int(c, 1, &a.Duration)
		}
		switch b := bodyOf(m).(type) {
		case *core.Enter:
			wire.Int(c, 1, &b.Tried)
		case *core.SurveyAsk:
			c.Flag(1, &b.Cleaned)
		case *core.Survey:
			wire.Int(c, 1, &b.Cleaned)
		case *core.Question:
			wire.Uint(c, 2, &b.Stream)
			wire.Int(c, 3, &b.WaitMax)
			c.Bytes(4, &b.Body)
		case *core.Answered:
			c.Bytes(2, &b.Body)
		}
	}
}

// bodyOf returns what a message carries, nil where that is nothing.
func bodyOf(m core.Message) core.Body {
	switch m := m.(type) {
	case *core.Request:
		return m.Body
	case *core.Response:
		return m.Body
	}
	return nil
}
