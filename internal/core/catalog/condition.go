package catalog

import (
	"bytes"
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

func conditionFields(c *core.Condition, w *wire.Coder) {
	w.Flag(1, &c.Stream)
	wire.Int(w, 2, &c.Count)
	wire.Int(w, 3, &c.Newest)
	wire.Uint(w, 4, &c.ID)
	w.Flag(5, &c.Changing)
	settings := encodeSettings(c.Settings)
	if w.Bytes(6, &settings); w.Reading() && len(settings) > 0 {
		r := newReader(settings)
		c.Settings = r.alteration()
		if err := r.end("decode condition"); err != nil {
			w.Fail(err)
		}
	}
}

func encodeSettings(a *core.Alteration) []byte {
	var w writer
	if a != nil {
		w.alteration(a)
	}
	return w.b
}

// checkCondition compares a condition with the state before the Put that contains it.
func (up updates) checkCondition(key string, cond *core.Condition) Result {
	if !up.has(ruleConditions) {
		return tooEarly(key, int(ruleConditions))
	}
	var s *core.Stream
	var documents []core.Document
	if cond.Stream {
		s = up.ByName(key)
	} else {
		documents = up.Documents(key)
	}
	if !Satisfies(cond, s, documents) {
		return refused(core.Conflict, key, "concurrent modification; retry")
	}
	return Result{}
}

// Satisfies reports whether a condition holds for the stream, which may be nil, or the documents that it refers to.
func Satisfies(cond *core.Condition, s *core.Stream, documents []core.Document) bool {
	switch {
	case !cond.Stream:
		return len(documents) == cond.Count && !slices.ContainsFunc(documents, func(d core.Document) bool { return d.Revision > cond.Newest })
	case s == nil:
		return cond.ID == 0
	case cond.Settings == nil:
		return s.ID == cond.ID
	}
	return s.ID == cond.ID && s.Changing == cond.Changing && bytes.Equal(encodeSettings(s.Settings()), encodeSettings(cond.Settings))
}
