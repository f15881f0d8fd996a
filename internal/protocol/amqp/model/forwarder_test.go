package model

import (
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/amqp/topology"
)

func TestForwardWithAReadOnlyTargetAppendsNothing(t *testing.T) {
	b := fronttest.New(fronttest.RealTime())
	defer b.Close()
	define := func(name string, role core.Role) *topology.Queue {
		s, err := front.Await(t.Context(), func(done func(*core.Stream, error)) {
			b.Streams().Define(core.Definition{Name: name, Policy: core.Single(core.FlushEach), Role: role}, done)
		})
		if err != nil {
			t.Fatal(err)
		}
		return &topology.Queue{Stream: s}
	}
	own, copied := define("own", core.RoleOwn), define("copied", core.RoleFollowing)
	_, err := front.Await(t.Context(), func(done func(struct{}, error)) {
		p := &fanout{done: func(err error) { done(struct{}{}, err) }}
		p.add(own, core.Record{Stamp: -1})
		p.add(copied, core.Record{Stamp: -1})
		p.submit(&forwarder{core: b})
	})
	if core.KindOf(err) != core.NotWritable {
		t.Errorf("got %v, want a read-only error", err)
	}
	end, err := front.Await(t.Context(), func(done func(core.Found, error)) {
		b.Log().Find(core.Find{Stream: own.Stream.ID, Kind: core.FindEnd}, done)
	})
	if err != nil || end.Offset != 0 {
		t.Errorf("the writable target has %d messages (%v), which each retry would duplicate", end.Offset, err)
	}
}
