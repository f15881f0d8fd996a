package front

import (
	"cmp"
	"context"

	"trine/internal/core"
)

// updateTimeout is how long an update may start again because of concurrent changes.
const updateTimeout = 30 * core.Second

var errContended = core.Fail("update cluster metadata", core.Conflict, "concurrent modification; retry")

// Update changes the cluster metadata in a transaction. It calls plan, and commits the changes that plan has added to
// the [Tx]. After a concurrent change of anything that was read, it waits for the latest metadata and calls plan again, so
// plan must have no other lasting effect. If plan fails or adds no changes, nothing is committed and the revision is 0.
//
// The first call of plan happens before Update returns, and the others on the event loop. done is called once, directly
// after plan or on the event loop. It is called only after the changes hold on every node.
func Update(c Cluster, plan func(*Tx) error, done func(core.Revision, error)) {
	UpdateIn(c, onLoop, plan, done)
}

// UpdateOnLoop is like [Update], but always calls done on the event loop, so the caller may hold a lock that done needs. If
// plan fails or adds no changes at its first call, it is called again with the latest metadata.
func UpdateOnLoop(c Cluster, plan func(*Tx) error, done func(error)) {
	finish := func(_ core.Revision, err error) { done(err) }
	tx := newTx(c)
	if plan(tx) == nil && len(tx.changes) > 0 {
		(&update{cluster: c, suspend: onLoop, plan: plan, done: finish}).commit(tx)
		return
	}
	c.Sync(func(err error) {
		if err != nil {
			done(err)
			return
		}
		Update(c, plan, finish)
	})
}

var onLoop = Through(func(step func()) { step() })

// Applying returns the plan that passes the same changes to [Tx.Overwrite] in each attempt. They must not be derived from
// the metadata.
func Applying(changes ...core.Change) func(*Tx) error {
	return func(tx *Tx) error {
		tx.Overwrite(changes...)
		return nil
	}
}

// Suspend is called before an update waits for the cluster. The event loop then passes the next step to resume, which runs
// it with a lock or on another goroutine. resume may also drop the step, for example because the client has left.
type Suspend func() (resume func(step func()))

// Through returns the Suspend for a caller that has nothing to do before a wait.
func Through(resume func(step func())) Suspend { return func() func(func()) { return resume } }

// UpdateIn is like [Update], but lets the caller determine where the later calls of plan and done run.
func UpdateIn(c Cluster, suspend Suspend, plan func(*Tx) error, done func(core.Revision, error)) {
	(&update{cluster: c, suspend: suspend, plan: plan, done: done}).attempt()
}

// AwaitUpdate is like [Update], but calls plan on the caller's goroutine and waits for the result. If ctx ends, the last
// attempt may still take effect.
func AwaitUpdate(ctx context.Context, c Cluster, plan func(*Tx) error) (err error) {
	steps, ended := make(chan func(), 1), false
	UpdateIn(c, Through(func(step func()) { steps <- step }),
		func(tx *Tx) error {
			if err := plan(tx); err != nil || len(tx.changes) == 0 {
				return err
			}
			return ctx.Err()
		},
		func(_ core.Revision, result error) { err, ended = result, true })
	for !ended {
		select {
		case step := <-steps:
			step()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return err
}

// Preview calls plan like AwaitUpdate, but returns its changes instead of committing them.
func Preview(c Cluster, plan func(*Tx) error) ([]core.Change, error) {
	tx := newTx(c)
	err := plan(tx)
	return tx.changes, err
}

// Observe returns c with a Put that calls begin before it proposes changes, and end with the result. An update can make
// several proposals, and their changes include its conditions.
func Observe(c Cluster, begin func([]core.Change) (end func(error))) Cluster {
	return observed{c, begin}
}

type observed struct {
	Cluster
	begin func([]core.Change) func(error)
}

func (o observed) Put(changes []core.Change, done func(core.Revision, error)) {
	end := o.begin(changes)
	o.Cluster.Put(changes, func(revision core.Revision, err error) {
		end(err)
		done(revision, err)
	})
}

type update struct {
	cluster  Cluster
	suspend  Suspend
	plan     func(*Tx) error
	done     func(core.Revision, error)
	deadline core.Time // 0 until the first conflict
}

func (u *update) attempt() {
	tx := newTx(u.cluster)
	if err := u.plan(tx); err != nil || len(tx.changes) == 0 {
		u.done(0, err)
		return
	}
	u.commit(tx)
}

func (u *update) commit(tx *Tx) {
	resume := u.suspend()
	if tx.outdated() { // a compiled view may have been older than the conditions
		u.retry(tx, errContended, resume)
		return
	}
	u.cluster.Put(tx.command(), func(revision core.Revision, err error) {
		switch core.KindOf(err) {
		case core.Conflict, core.Exist, core.NotExist, core.Fenced:
			u.retry(tx, err, resume)
		default:
			resume(func() { u.done(revision, err) })
		}
	})
}

// retry starts another attempt if that can have a different result. Otherwise, the update fails with cause.
func (u *update) retry(tx *Tx, cause error, resume func(step func())) {
	u.deadline = cmp.Or(u.deadline, u.cluster.Now().Mono+updateTimeout)
	u.cluster.Sync(func(err error) { // a node that was declared failed has then rejoined
		if err == nil && u.cluster.Now().Mono < u.deadline && (core.KindOf(cause) == core.Fenced || tx.overtaken()) {
			resume(u.attempt)
			return
		}
		resume(func() { u.done(0, cmp.Or(err, cause)) })
	})
}
