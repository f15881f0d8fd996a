package topology

import (
	"testing"

	"trine/internal/core"
)

// A suspended process keeps its queues, but only those of its documents that have an Owner.Conn.
func TestBindingOutlivesASuspensionLikeItsQueue(t *testing.T) {
	for queue, want := range map[core.Owner]core.Owner{
		{}:                                 {},
		{Node: 1, Incarnation: 2, Conn: 3}: {Node: 1, Incarnation: 2, Conn: 3},
		{Node: 1, Incarnation: 2}:          {Node: 1, Incarnation: 2, Conn: core.AllConnections},
	} {
		if got := AddBinding(&Exchange{}, &Queue{Stream: &core.Stream{Definition: core.Definition{Owner: queue}}}, "key", nil).Owner; got != want {
			t.Errorf("the binding of a queue of %+v belongs to %+v, want %+v", queue, got, want)
		}
	}
}
