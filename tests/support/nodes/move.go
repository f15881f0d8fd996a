package nodes

import (
	"fmt"
	"slices"
	"testing"
)

// Move starts to move the replicas of a stream to the given nodes, with the preferred leader first. It returns before
// the move has finished; use [Cluster.Place] to wait for that.
func (c *Cluster) Move(stream string, to ...int) error {
	return c.API("POST", "guest:guest", "trine/v1/move?name="+stream, map[string]any{"nodes": to}, nil)
}

// Place moves the replicas of a stream to the given nodes, and waits until the first one leads and all are in sync.
func (c *Cluster) Place(t *testing.T, stream string, to ...int) {
	t.Helper()
	Check(t, c.Move(stream, to...))
	c.Until(t, 1, func(s *Status) error {
		for _, st := range s.Streams {
			placed := st.Name == stream && st.Leader == to[0] && len(st.Members) == len(to) && !st.Changing
			for _, m := range st.Members {
				placed = placed && m.InSync && slices.Contains(to, m.Node)
			}
			if placed {
				return nil
			}
		}
		return fmt.Errorf("%s is not on the nodes %v: %+v", stream, to, s.Streams)
	})
}
