package operations

import (
	"context"
	"net/http"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
)

// The numbers of entries in one transaction.
const (
	accessBatch  = 10_000 // keeps the changes below their limit
	settingBatch = 100    // each policy or parameter occupies the event loop for longer
)

// txn is the preview or an attempt of a transaction.
type txn struct {
	*Session
	ctx     context.Context // nil in a preview
	tx      *front.Tx
	preview bool
	known   *auth.Snapshot

	access  []core.Change // of users and permissions
	changes []operation.Change
	grants  map[resource]auth.Permission // see permission
}

// transact returns an action that calls plan for each entry, in transactions of up to batch entries.
func transact[E Entry](s *Session, entries []E, batch int, plan func(*txn, E) error) (*Op, error) {
	op := new(Op)
	for some := range slices.Chunk(entries, batch) {
		var t *txn
		attempt := func(tx *front.Tx, next *txn) error {
			t = next
			t.Session, t.tx, t.known = s, tx, s.Users()
			for _, e := range some {
				if err := plan(t, e); err != nil {
					return s.failed(e, err)
				}
			}
			op.Result = len(t.changes) > 0 && t.changes[0].Action == operation.Create
			return t.storeAccess()
		}
		if _, err := front.Preview(s.Cluster(), func(tx *front.Tx) error { return attempt(tx, &txn{preview: true}) }); err != nil {
			return nil, err
		}
		if s.Origin == Apply && len(t.changes) == 0 {
			continue
		}
		op.Add(func(ctx context.Context) error {
			return s.Update(ctx, func(tx *front.Tx) error { return attempt(tx, &txn{ctx: ctx}) })
		}, t.changes...)
	}
	return op, nil
}

// transactOne is transact for one object.
func transactOne(s *Session, e Entry, plan func(*txn) error) (*Op, error) {
	return transact(s, []Entry{e}, 1, func(t *txn, _ Entry) error { return plan(t) })
}

// describe adds a change to the plan unless it has no effect, and reports whether to store it. RabbitMQ's API also stores
// an unchanged object, and publishes an event for it.
func (t *txn) describe(c operation.Change) (store bool) {
	if c.Action == operation.Update && len(c.Fields) == 0 {
		return t.Origin != Apply
	}
	t.changes = append(t.changes, c)
	return true
}

// hasVHost reports whether a virtual host exists, or will exist when the transaction runs.
func (t *txn) hasVHost(name string) bool {
	_, planned := t.planned.vhosts[name]
	return t.preview && planned || topology.HostExists(t.tx, name)
}

// storeAccess adds the changes of users and permissions, unless they remove the last administrator.
func (t *txn) storeAccess() error {
	if len(t.access) == 0 {
		return nil
	}
	if g := t.Gate(); g != nil {
		all := t.access
		if t.preview {
			all = append(t.planned.access, t.access...)
		}
		if err := g.KeepAdministrator(t.tx, all); err != nil {
			return apijson.Bad(err.Error())
		}
		if t.preview {
			t.planned.access = all
		}
	}
	if !t.preview {
		t.known.Apply(t.tx, t.access...)
	}
	return nil
}

// Update runs a transaction, and reports it to the request's audit record. An error of plan is returned unchanged.
func (s *Session) Update(parent context.Context, plan func(*front.Tx) error) error {
	ctx, cancel := context.WithCancel(parent)
	defer cancel()
	var refusal error
	timeout := time.AfterFunc(Timeout, cancel) // for each attempt, but not for its plan, which may hash many passwords
	defer timeout.Stop()
	cluster := front.Observe(s.Front.ClusterFor(s.Caller.User), func(changes []core.Change) func(error) { return s.beginAudit(ctx, changes) })
	err := front.AwaitUpdate(ctx, cluster, func(tx *front.Tx) error {
		timeout.Stop()
		defer timeout.Reset(Timeout)
		refusal = plan(tx)
		return refusal
	})
	switch kind := core.KindOf(err); {
	case err == nil || refusal != nil || kind == core.NotWritable:
		return err
	case ctx.Err() != nil:
		return apijson.ErrTimeout
	case kind == core.Conflict:
		return apijson.NewError(http.StatusConflict, "conflict", "concurrent modification; retry")
	}
	return apijson.FromCluster(err)
}

// invalid converts an error that says what is wrong with a request.
func invalid(err error) error {
	if core.KindOf(err) == core.Invalid {
		return apijson.Bad(err.Error()).Explain(core.Invalid, "%s", httpjson.Message(err))
	}
	return err
}
