package sharegroup

import (
	"testing"

	"trine/internal/protocol/kafka/errcode"
)

func TestSessionsAreBoundedAndCounted(t *testing.T) {
	s := newWorld(1, "").nodes[0]
	s.cfg.SessionsMax = 2
	parts := func(n int) (ps []Place) {
		for i := range n {
			ps = append(ps, Place{Index: int32(i)})
		}
		return ps
	}
	is := func(got, want Code) {
		t.Helper()
		if got != want {
			t.Errorf("code %d, want %d", got, want)
		}
	}
	is(s.Begin("g", "a", nil, parts(3)), errcode.None)
	is(s.Begin("g", "b", nil, parts(placesMax)), errcode.ShareSessionLimitReached)
	is(s.Begin("g", "b", nil, parts(placesMax-3)), errcode.None)
	is(s.Begin("g", "c", nil, nil), errcode.ShareSessionLimitReached)
	is(s.Begin("g", "b", nil, nil), errcode.None) // in the place of the one that it had
	ps, code := s.Next("g", "a", 1, parts(5), parts(1))
	if is(code, errcode.None); len(ps) != 4 || ps[0].Index != 2 || ps[3].Index != 1 {
		t.Errorf("the session's turn is %v", ps)
	}
	_, code = s.Next("g", "a", 1, nil, nil)
	is(code, errcode.InvalidShareSessionEpoch)
	is(s.End("g", "a"), errcode.None)
	is(s.End("g", "b"), errcode.None)
	if s.places != 0 || len(s.groups) != 0 {
		t.Errorf("%d partitions and %d groups are left", s.places, len(s.groups))
	}
}
