package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/util/ctxtime"
)

// lockKey is the document that allows one node at a time to commit a restore or apply pending offsets. It is owned by
// that node's run and disappears with it. Its value is the name of the restore that was just committed, or unused.
const lockKey = front.RestorePrefix + "lock"

var unused = []byte("-")

// commitAttempts is how often a commit is tried while other changes of the catalog conflict with it.
const commitAttempts = 50

func (s *Server) self() core.Owner {
	self := s.c.Self()
	return core.Owner{Node: self.Node, Incarnation: self.Incarnation}
}

// lock acquires or renews the restore lock and returns its revision. The caller holds s.committing.
func (s *Server) lock(ctx context.Context) (core.Revision, error) {
	if err := s.sync(ctx); err != nil {
		return 0, err
	}
	expect := core.NoRevision
	if d, there := s.c.Cluster().Get(lockKey); there && d.Owner == s.self() {
		expect = d.Revision
	}
	revision, err := s.put(ctx, core.Change{Key: lockKey, Value: unused, Owner: s.self(), Expect: expect})
	if core.KindOf(err) == core.Conflict {
		err = core.Fail("restore", core.Locked, "another node is completing a restore; retry later")
	}
	return revision, err
}

// unlock releases the restore lock if this node has it. The caller holds s.committing.
func (s *Server) unlock() error {
	d, there := s.c.Cluster().Get(lockKey)
	if !there || d.Owner != s.self() {
		return nil
	}
	_, err := s.put(s.open, core.Change{Key: lockKey, Expect: d.Revision})
	return err
}

// commit makes the restore visible in one change of the catalog, and then applies the offsets of consumer groups.
// Only that change decides: once it is made, commit returns nil.
func (r *restoring) commit(ctx context.Context, done *Restored) error {
	s := r.s
	if err := r.flushStaged(ctx); err != nil {
		return unchanged(err)
	}
	s.committing.Lock()
	defer s.committing.Unlock()
	defer func() { _ = s.unlock() }() // resume retries it
	if err := r.prepare(ctx); err != nil {
		return unchanged(err)
	}
	notes, err := r.publish(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(s.open, changeMax) // the client can no longer cancel
	defer cancel()
	skipped, err := s.applyPending(ctx, true)
	if err != nil {
		skipped = append(skipped, fmt.Sprintf("the offsets of some consumer groups have not been restored yet (%v); "+
			"the cluster keeps retrying, and these groups are paused until it succeeds", err))
	}
	done.Notes = slices.Concat(done.Notes, notes, skipped)
	return nil
}

// flushStaged makes the restored messages durable, because the commit deletes the logs that they replace.
func (r *restoring) flushStaged(ctx context.Context) error {
	return front.FlushCopies(ctx, r.s.c, r.s.c.Streams().List(r.run))
}

func unchanged(err error) error {
	if core.KindOf(err) == core.Unknown { // it is about a step that clients cannot see
		err = core.Fail("restore", core.Unavailable, "%v", err)
	}
	return fmt.Errorf("nothing was restored: %w", err)
}

// prepare acquires the restore lock, completes earlier restores and finds out what this one replaces.
func (r *restoring) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, changeMax)
	defer cancel()
	_, err := r.s.lock(ctx)
	for core.KindOf(err) == core.Locked && ctxtime.Sleep(ctx, retryEvery) == nil {
		_, err = r.s.lock(ctx)
	}
	if err != nil {
		return err
	}
	if _, err := r.s.applyPending(ctx, true); err != nil {
		return fmt.Errorf("an earlier restore has not yet applied the offsets of its consumer groups: %w", err)
	}
	if err := r.findReplaced(ctx); err != nil {
		return fmt.Errorf("read the offsets of consumer groups in the topics to replace: %w", err)
	}
	return nil
}

// publish makes the change that commits the restore, and returns notes for the operator.
//
// A binding stores the revision of its exchange, which for a new exchange is the revision of this very change. So the
// revision is predicted from that of the lock, and the change fails if it gets another one.
func (r *restoring) publish(ctx context.Context) (notes []string, err error) {
	distance := core.Revision(1) // from the lock's revision to the commit's
	for attempt := 1; ; attempt++ {
		lock, err := r.s.lock(ctx)
		if err != nil {
			return nil, unchanged(err)
		}
		changes, notes, exact := r.changes(lock + distance)
		mark := core.Change{Key: lockKey, Value: []byte(r.run), Owner: r.s.self(), Expect: lock}
		guards := []core.Change{mark}
		if exact { // a second change of a document sees the revision that the first has given it
			mark.Expect = lock + distance
			guards = append(guards, mark)
		}
		if ctx.Err() != nil {
			return nil, unchanged(context.Cause(ctx))
		}
		revision, err := r.s.put(r.s.open, append(guards, changes...)...)
		var failed *core.Error
		errors.As(err, &failed)
		switch kind := core.KindOf(err); {
		case err == nil:
			return notes, nil
		case kind == core.Exist && !r.wish.Force && !owner(failed.Name).internal():
			return nil, unchanged(exists([]string{owner(failed.Name).String()}, "a topic or queue with the same name was created during the restore",
				"choose another name with --as, or replace it with --force"))
		case kind == core.TooLarge:
			return nil, unchanged(fmt.Errorf("%w; restore it in parts with --topic and --queue", err))
		case kind != core.Conflict && kind != core.Exist && kind != core.NotExist:
			return notes, r.resolve(lock, err)
		case attempt == commitAttempts:
			return nil, unchanged(fmt.Errorf("concurrent modification; retry: %w", err))
		case failed.Name == lockKey && revision > lock:
			distance = revision - lock
		}
	}
}

// resolve determines whether a commit that returned cause took effect, and returns nil if it did. It changes the
// lock, whose revision the commit expects, so that a delayed commit cannot take effect afterwards.
func (r *restoring) resolve(lock core.Revision, cause error) error {
	s := r.s
	ctx, cancel := context.WithTimeout(s.open, changeMax)
	defer cancel()
	for pause := time.Duration(0); ctxtime.Sleep(ctx, pause) == nil; pause = retryEvery {
		_, _ = s.put(ctx, core.Change{Key: lockKey, Value: unused, Owner: s.self(), Expect: lock}) // the lock tells
		if s.sync(ctx) != nil {
			continue
		}
		d, there := s.c.Cluster().Get(lockKey)
		if !there || d.Owner != s.self() {
			break // this node was declared failed
		}
		if string(d.Value) == r.run {
			return nil
		}
		if d.Revision != lock {
			return unchanged(cause)
		}
	}
	return core.Fail("restore", core.Unknown, "the cluster did not confirm the final step (%v); the restore is atomic, but its "+
		"outcome is unknown: check for a restored topic or queue, and run the restore again if it is missing", cause)
}
