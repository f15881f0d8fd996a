package retention_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/shardtest"
)

func TestExpiryIsAppendedOnceAndOnlyToAWritableLog(t *testing.T) {
	for name, tt := range map[string]struct {
		prepare func(*fixture)
		entries core.Index
	}{
		"writable":         {func(*fixture) {}, 1},
		"copied by a link": {func(f *fixture) { f.r.Role = core.RoleFollowing }, 1},
		"briefly refused": {func(f *fixture) {
			f.base.Log.Refusal = &core.Error{}
			f.Loop.After(core.Millisecond, func() { f.base.Log.Refusal = nil })
		}, 1},
		"refused":          {func(f *fixture) { f.base.Log.Refusal = &core.Error{} }, 0},
		"follower":         {func(f *fixture) { f.r.StepDown() }, 0},
		"not ready":        {func(f *fixture) { f.r.Ready = false }, 0},
		"sealing":          {func(f *fixture) { f.r.Sealing = true }, 0},
		"fenced":           {func(f *fixture) { f.r.Role = core.RoleFenced }, 0},
		"role pending":     {func(f *fixture) { f.r.RolePending = true }, 0},
		"paused":           {(*fixture).pause, 0},
		"disk full":        {func(f *fixture) { f.base.FillDisk() }, 0},
		"too few replicas": {func(f *fixture) { f.base.Log.State.MinOK = false }, 0},
	} {
		f := newFixture(t, core.Keep{})
		batch := shardtest.Batch(1, 0, 1, "m")
		record.SetProducer(batch, 7, 0, 0, false)
		_ = f.r.Propose(core.Entry{Kind: core.EntryBatch, Count: 1, Data: batch})
		f.commit()
		tt.prepare(f)
		answers, before := 0, f.r.Log.Tail().Last()
		for range 2 {
			f.m.ExpireProducers(&core.ProducerExpiry{Stream: f.r.ID, IdleMs: 60_000}, func() { answers++ })
		}
		for range 10 {
			f.Advance(100 * core.Millisecond)
		}
		equal(t, name+": entries", f.r.Log.Tail().Last()-before, tt.entries)
		equal(t, name+": answers", answers, 2)
	}
}

func TestCopyExpiresProducersByTimestampOnlyIfMemoryIsShort(t *testing.T) {
	const old, recent, inTransaction, idleMs = 11, 12, 13, 60_000
	for name, tt := range map[string]struct {
		role           core.Role
		short, expires bool
	}{
		"copy without memory": {core.RoleFollowing, true, true},
		"copy with memory":    {core.RoleFollowing, false, false},
		"not a copy":          {core.RoleOwn, true, false},
	} {
		f := newFixture(t, core.Keep{})
		f.Loop.Now.Wall += 2 * idleMs
		for id, age := range map[int64]core.Stamp{old: idleMs, recent: idleMs - 1, inTransaction: idleMs} {
			var b record.Builder
			b.Reset(-1, 0, f.Loop.Now.Wall-age)
			b.Add(&core.Record{Stamp: f.Loop.Now.Wall - age})
			batch := b.Finish()
			record.SetProducer(batch, id, 0, 0, id == inTransaction)
			_ = f.r.Propose(core.Entry{Kind: core.EntryBatch, Count: 1, Data: batch})
		}
		f.commit()
		f.r.Role = tt.role
		if tt.short {
			f.Peers.SetLargeStates([]core.StreamID{f.r.ID}, false)
		}
		for range 2 { // the first check finds that the producers are idle
			equal(t, name+": old producer before a check", f.r.Memory.HasProducer(old), true)
			f.m.ExpireProducers(&core.ProducerExpiry{Stream: f.r.ID, IdleMs: idleMs}, func() {})
			f.commit()
		}
		equal(t, name+": old producer", f.r.Memory.HasProducer(old), !tt.expires)
		equal(t, name+": recent producer", f.r.Memory.HasProducer(recent), true)
		equal(t, name+": producer in a transaction", f.r.Memory.HasProducer(inTransaction), true)
	}
}
