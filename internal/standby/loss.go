package standby

import (
	"encoding/json"
	"fmt"

	"trine/internal/core"
)

// The documents that describe what a rejoin has set aside. They and the streams outlive the link.
const (
	lossPrefix        = "cluster/lost/streams/"
	lostChangesPrefix = "cluster/lost/changes/"
)

const lostChangesBytesMax = 256 << 10

// Loss describes a stream that was set aside because it has records that the primary does not have.
type Loss struct {
	Name     string        `json:"name"`      // of the stream before it was set aside
	StoredAs string        `json:"stored_as"` // its name now
	Stream   core.StreamID `json:"stream"`
	Origin   uint64        `json:"origin,string"`
	Term     int64         `json:"term"` // of the primary that it was compared with
	At       core.Stamp    `json:"at"`
	Queue    bool          `json:"queue,omitempty"`
	State    bool          `json:"state,omitempty"` // it is a StateStream
	Keep     core.Keep     `json:"keep,omitzero"`   // before its retention was stopped

	// The primary lacks the offsets from From up to, but not including, End. Messages counts them. In a queue, it
	// counts only those that no consumer has settled; core.Survey lists them.
	From     core.Offset `json:"from"`
	End      core.Offset `json:"end"`
	Messages int64       `json:"messages"`

	Reusable core.Offset `json:"reusable,omitempty"` // the records below are copied from here, not from the primary
}

// Discard returns the changes that delete the stream and its description.
func (l *Loss) Discard() []core.Change {
	return []core.Change{{Stream: l.StoredAs, IfID: l.Stream, Copied: true}, {Key: l.key()}}
}

func (l *Loss) key() string { return fmt.Sprint(lossPrefix, l.Stream) }

// LostChanges lists the changes of streams and of documents, such as users and bindings, that a former primary made
// and the new primary does not have.
type LostChanges struct {
	Term    int64        `json:"term"`
	At      core.Stamp   `json:"at"`
	Count   int          `json:"count"`
	Changes []LostChange `json:"changes"` // fewer than Count if they are too large for one document

	size int
}

// LostChange is one of LostChanges.
type LostChange struct {
	Key     string `json:"key"`
	Value   []byte `json:"value,omitempty"`
	Deleted bool   `json:"deleted,omitempty"`

	Stream  bool `json:"stream,omitempty"` // Key is the name of a stream, and Value encodes its StreamSettings
	Queue   bool `json:"queue,omitempty"`
	Differs bool `json:"differs,omitempty"` // both clusters have the stream, and either may have changed its settings
}

func (l *LostChanges) add(c LostChange) {
	l.Count++
	if l.size += len(c.Key) + len(c.Value); l.size <= lostChangesBytesMax {
		l.Changes = append(l.Changes, c)
	}
}

// Key returns the key of the document that stores l.
func (l *LostChanges) Key() string { return fmt.Sprint(lostChangesPrefix, l.Term) }

// Losses returns what the local cluster has set aside. documents is Env.Documents.
func Losses(documents func(prefix string) []core.Document) ([]Loss, []LostChanges) {
	return parseAll[Loss](documents(lossPrefix)), parseAll[LostChanges](documents(lostChangesPrefix))
}

func parseAll[T any](documents []core.Document) (all []T) {
	for _, d := range documents {
		var v T
		if json.Unmarshal(d.Value, &v) == nil {
			all = append(all, v)
		}
	}
	return all
}

// setAside returns the changes that rename a stream, stop its retention, and record the loss of the offsets from from.
func (w *Worker) setAside(s *core.Stream, p core.Progress, from, reusable core.Offset) []core.Change {
	l := Loss{Name: s.Name, StoredAs: fmt.Sprint(LostPrefix, s.ID), Stream: s.ID, Origin: w.originOf(s),
		Term: w.peerState.Term, At: w.env.Now().Wall, Queue: s.Queue != nil, State: classOf(w.rules, s) == StateStream,
		From: min(max(from, p.Start), p.Committed), End: p.Committed, Reusable: reusable, Keep: s.Keep}
	l.Messages = int64(l.End - l.From)
	if q := p.Queue; q != nil {
		l.Messages = int64(l.End - max(q.Known, l.From))
		for _, r := range q.Unsettled {
			l.Messages += int64(max(r.To+1-max(r.From, l.From), 0))
		}
	}
	alter := &core.Alteration{Keep: &core.Keep{SegmentBytes: s.Keep.SegmentBytes}}
	if s.Role != core.RoleFenced {
		alter.Role = &core.RoleChange{Role: core.RoleFenced}
	}
	return []core.Change{{Stream: s.Name, IfID: s.ID, To: l.StoredAs, Alter: alter}, {Key: l.key(), Value: marshal(l)}}
}

// seeds returns the set-aside streams from which the first records of a stream can be copied, by their origin.
// Those of earlier terms do not qualify, because a later primary may have other records at the same offsets.
func (w *Worker) seeds() map[uint64]*Loss {
	if w.state.Ready {
		return nil
	}
	seeds := map[uint64]*Loss{}
	losses, _ := Losses(w.env.Documents)
	for _, l := range losses {
		if other := seeds[l.Origin]; l.Term == w.state.Term && (other == nil || other.Stream < l.Stream) {
			seeds[l.Origin] = &l
		}
	}
	return seeds
}

// releaseSeeds frees what the set-aside streams hold besides lost messages, now that it has been copied again.
// After a failure, it remains until the next rejoin or until an operator discards it.
func (w *Worker) releaseSeeds() {
	losses, _ := Losses(w.env.Documents)
	var changes []core.Change
	for _, l := range losses {
		switch {
		case l.Messages == 0 || l.State:
			changes = append(changes, l.Discard()...)
		case l.Reusable > 0:
			w.env.Trim(core.Trim{Stream: l.Stream, Before: l.From, Copied: true}, func(error) {})
			l.Reusable = 0
			changes = append(changes, core.Change{Key: l.key(), Value: marshal(l)})
		}
		if len(changes) >= roleBatchMax {
			w.put(changes, func(error) {})
			changes = nil
		}
	}
	if len(changes) > 0 {
		w.put(changes, func(error) {})
	}
}
