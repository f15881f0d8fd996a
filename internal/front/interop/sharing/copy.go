package sharing

import (
	"cmp"

	"trine/internal/core"
	"trine/internal/front/interop"
)

// Prefix is the prefix of every Key.
const Prefix = prefix

// TopicID returns the UUID of a view, which is the same in a primary cluster and its standby.
func (v *View) TopicID() [16]byte { return TopicID(v.Name, cmp.Or(v.First, v.Logs[0].ID)) }

// Relink makes the document of a view from another cluster refer to this cluster's streams. It returns the arguments
// for the view's TopicID there, and here unless the caller sets the field "first".
func Relink(view interop.Fields, stream func(old core.StreamID) core.StreamID) (before, after core.StreamID) {
	var logs []interop.Fields
	if !view.Get("logs", &logs) || len(logs) == 0 {
		return 0, 0
	}
	before = core.StreamID(cmp.Or(view.Number("first"), logs[0].Number("id")))
	for _, l := range logs {
		l.Set("id", stream(core.StreamID(l.Number("id"))))
	}
	view.Set("logs", logs)
	delete(view, "first")
	return before, core.StreamID(logs[0].Number("id"))
}

// Convert returns the document of a view for a standby cluster, where it keeps its TopicID. It reports false if none
// of the view's logs is there.
func Convert(source []byte, t *interop.Target) (value []byte, resolved bool) {
	value = interop.Edit(source, func(view interop.Fields) {
		before, after := Relink(view, func(old core.StreamID) core.StreamID {
			if s := t.Copy(old); s != nil {
				resolved = true
				return s.ID
			}
			return 0
		})
		if before != after {
			view.Set("first", before)
		}
	})
	return value, resolved
}
