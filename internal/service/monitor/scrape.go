package monitor

import (
	"context"
	"time"

	"trine/internal/core"
)

// Ends gives where streams begin and end, as their leaders on all nodes say.
func (s *Survey) Ends(ctx context.Context) (of func(core.StreamID) (start, end core.Offset, known bool), err error) {
	all, _, err := s.figures.Get(ctx)
	if err != nil {
		return nil, err
	}
	return func(id core.StreamID) (start, end core.Offset, known bool) {
		f := all.of[id]
		if f == nil {
			return 0, 0, false
		}
		return f.Start, f.Committed, true
	}, nil
}

// groupsMax is how long a page for Prometheus waits for groups, which gives up a whole page that takes ten seconds.
const groupsMax = 2 * time.Second

// GroupsInTime is Groups for such a page: false where their coordinators do not answer soon, since there is no majority.
func (s *Survey) GroupsInTime(ctx context.Context) (all []Group, known bool) {
	ctx, cancel := context.WithTimeout(ctx, groupsMax)
	defer cancel()
	l, err := s.Groups(ctx)
	return l.Items, err == nil
}
