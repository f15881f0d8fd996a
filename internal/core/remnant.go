package core

import "fmt"

// A dead letter is stored only in its source queue until its targets have it. A deleted queue that may have dead letters
// therefore becomes a remnant: the same stream under an internal name, which clients cannot use. A remnant discards its
// other messages, forwards its dead letters, and then deletes itself.

// The name of a remnant is a header with its stream ID and the time of the deletion, followed by its former name.
const (
	remnantPrefix = "deleted/"
	remnantHeader = remnantPrefix + "%d-%d/"
)

func hasPrefix(s, prefix string) bool { return len(s) >= len(prefix) && s[:len(prefix)] == prefix }

// Remnant is the parsed name of a remnant.
type Remnant struct {
	Queue     string // the former name of the stream
	DeletedAt Stamp
}

// ParseRemnant parses the name of a stream, and reports whether it is that of a remnant.
func ParseRemnant(name string) (Remnant, bool) {
	if !hasPrefix(name, remnantPrefix) {
		return Remnant{}, false
	}
	var id uint64
	var at int64
	_, err := fmt.Sscanf(name, remnantHeader, &id, &at)
	header := fmt.Sprintf(remnantHeader, id, at)
	if err != nil || !hasPrefix(name, header) {
		return Remnant{}, false
	}
	return Remnant{Queue: name[len(header):], DeletedAt: Stamp(at)}, true
}

// OriginalName returns the former name of a remnant, and any other name unchanged.
func OriginalName(name string) string {
	if r, ok := ParseRemnant(name); ok {
		return r.Queue
	}
	return name
}

// IsRemnant reports whether s is what remains of a deleted queue.
func (s *Stream) IsRemnant() bool { return hasPrefix(s.Name, remnantPrefix) }

// ToRemnant returns the change that turns a queue into a remnant. Users cannot purge a remnant, so it does not wait for
// a missing route, or for a target that rejects a message.
func (s *Stream) ToRemnant(now Stamp) Change {
	settings := *s.Queue
	settings.IdleMs, settings.AutoDelete, settings.ForwardRetry = 1, false, false
	settings.LengthMax, settings.BytesMax, settings.SetAside = 0, 0, false
	name := fmt.Sprintf(remnantHeader, uint64(s.ID), now) + s.Name
	return Change{Stream: s.Name, IfID: s.ID, To: name, Alter: &Alteration{Queue: &settings}}
}

// ToReplaced is ToRemnant for a queue of a suspended process, whose name another queue takes. If the process returns, the
// remnant forwards all its remaining messages with the reason ForwardOverLength. It keeps its owner, so it is otherwise
// deleted like the queue would have been.
func (s *Stream) ToReplaced(now Stamp) Change {
	change := s.ToRemnant(now)
	settings := change.Alter.Queue
	settings.Replaced, settings.LengthMax, settings.DropHead = true, LimitNothing, true
	if len(settings.ForwardTo) == 0 {
		settings.ForwardTo = []byte("successor")
	}
	return change
}

// IsReplaced reports whether s is the result of ToReplaced.
func (s *Stream) IsReplaced() bool { return s.Queue != nil && s.Queue.Replaced }
