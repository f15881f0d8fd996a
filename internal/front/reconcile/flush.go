package reconcile

import (
	"bytes"

	"trine/internal/core"
)

// Streams flush by default from core.SafeDefaultsVersion. That changes their Mode, although no user has changed the
// configuration, so it must not undo an operator's choice or the replication that a stream has kept from another cluster.
// A stream therefore first gets only the flush, and a record that is the same as if it had always had it.

// flushPosition is the position of the flush policy in a Mode.
const flushPosition = 4

// flushed returns the mode that differs from m only in flushing each write. It keeps any suffix.
func (m Mode) flushed() Mode {
	if len(m) <= flushPosition || m[flushPosition] != '0'+byte(core.FlushLazy) {
		return m
	}
	return m[:flushPosition] + Mode('0'+rune(core.FlushEach)) + m[flushPosition+1:]
}

// defaultFlush returns the alteration that gives s the default flush policy, or nil if it needs none.
func (t *Target) defaultFlush(s *core.Stream) *core.Alteration {
	if !t.FlushesByDefault || t.Mode == "" || s.Changing {
		return nil
	}
	configured, choice := Mode(field(s.Labels, configuredField)), Mode(field(s.Labels, chosenField))
	labels := withField(s.Labels, configuredField, string(configured.flushed()))
	labels = withField(labels, chosenField, string(choice.flushed()))
	var a core.Alteration
	if !bytes.Equal(labels, s.Labels) {
		a.Labels = labels
	}
	_, origin := appliedMode(s)
	predatesDefault := configured.flushed() != configured || origin != configuredHere
	if predatesDefault && s.Policy.Flush == core.FlushLazy && (choice == "" || choice == notChosen) {
		a.Policy = new(s.Policy)
		a.Policy.Flush = core.FlushEach
	}
	if a.Policy == nil && a.Labels == nil {
		return nil
	}
	return &a
}
