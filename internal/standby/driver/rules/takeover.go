package rules

import (
	"context"
	"slices"
	"time"

	"trine/internal/backup"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop"
	"trine/internal/service/monitor"
	"trine/internal/standby"
)

const takeOverTimeout = 30 * time.Second

// Prepare readies this cluster to become the standby of a selection. Call it before the link is created.
func (r *Rules) Prepare(ctx context.Context) error {
	if r.o.Choice.All() {
		return nil
	}
	if err := front.AwaitDone(ctx, r.o.Core.Cluster().Sync); err != nil {
		return err
	}
	streams := r.o.Core.Streams().List("")
	if i := slices.IndexFunc(streams, func(s *core.Stream) bool {
		return s.Owner == (core.Owner{}) && r.Class(s.Name) != standby.NotCopied
	}); i >= 0 {
		return core.Fail("create link", core.Conflict, "this cluster already has %s, which the selection covers; "+
			"delete it or narrow the selection", backup.Owner(streams[i].Name))
	}
	var changes []core.Change
	for _, i := range interop.All() {
		if i.Standby.Prepare != nil {
			changes = append(changes, i.Standby.Prepare(r.o.Core.Cluster().Get)...)
		}
	}
	return r.put(ctx, changes)
}

// separate keeps the IDs that this cluster issues from now on apart from those of the other cluster.
func (r *Rules) separate(ctx context.Context) error {
	var changes []core.Change
	for _, i := range interop.All() {
		if i.Standby.Separate != nil {
			changes = append(changes, i.Standby.Separate(r.o.Core.Cluster().Get))
		}
	}
	return r.put(ctx, changes)
}

func (r *Rules) put(ctx context.Context, changes []core.Change) error {
	if len(changes) == 0 {
		return nil
	}
	_, err := front.Await(ctx, func(done func(core.Revision, error)) { r.o.Core.Cluster().Put(changes, done) })
	return err
}

// TakeOver implements standby.Rules.
func (r *Rules) TakeOver(s standby.State, done func(error)) {
	r.background(func() func() {
		err := r.takeOver(s.Switched == 0)
		return func() { done(err) }
	})
}

func (r *Rules) takeOver(promoted bool) error {
	r.imported.Lock() // an import may have been running when the link stopped
	defer r.imported.Unlock()
	ctx, cancel := context.WithTimeout(r.ctx, takeOverTimeout)
	defer cancel()
	if promoted {
		if err := r.separate(ctx); err != nil {
			return err
		}
	}
	return r.replicators(func(front monitor.Replicator, link monitor.Link) error {
		return front.TakeOver(ctx, link, promoted)
	})
}
