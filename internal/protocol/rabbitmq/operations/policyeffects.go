package operations

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/operation"
	"trine/internal/util/background"
)

// matchesMax limits the names that the plan of a policy lists.
const matchesMax = 20

// matches collects the queues or exchanges to which a policy applies.
type matches []string

func (m matches) String() string {
	if len(m) == 0 {
		return "none"
	}
	slices.Sort(m)
	text := strings.Join(m[:min(len(m), matchesMax)], ", ")
	if len(m) > matchesMax {
		text += fmt.Sprintf(", and %d more", len(m)-matchesMax)
	}
	return text
}

// queueEffect is a queue whose effective policy may change.
type queueEffect struct {
	*topology.Queue
	before, after *topology.Effective
}

// describePolicyEffects adds to op what its changes of policies do to the existing queues and exchanges.
func (s *Session) describePolicyEffects(ctx context.Context, op *Op, before *topology.PolicySet) {
	changes, vhosts := op.Plan().Changes, map[string]bool{}
	for _, c := range changes {
		vhosts[c.VHost] = true
	}
	type policy struct{ kind, vhost, name string }
	queues, exchanges := map[policy]matches{}, map[policy]matches{}
	var tightened []queueEffect
	var streams []*core.Stream
	for _, q := range background.All(s.Front.View().Snapshot()) {
		if !vhosts[q.VHost] || q.Reply || q.Shared != nil {
			continue
		}
		e := queueEffect{q, before.ForQueue(q.VHost, q.Name, q.Label), s.policies().ForQueue(q.VHost, q.Name, q.Label)}
		user, operator := e.after.Names()
		for _, p := range []policy{{"policy", q.VHost, user}, {"operator policy", q.VHost, operator}} {
			queues[p] = append(queues[p], q.Name)
		}
		if e.tightens() {
			tightened, streams = append(tightened, e), append(streams, q.Stream)
		}
	}
	for _, x := range s.Front.View().Exchanges("") {
		if vhosts[x.VHost] {
			p := policy{"policy", x.VHost, s.policies().ForExchange(x.VHost, x.Name)}
			exchanges[p] = append(exchanges[p], cmp.Or(x.Name, "amq.default"))
		}
	}
	for i, c := range changes {
		if p := (policy{c.Kind, c.VHost, c.Name}); c.Action != operation.Delete {
			changes[i].Set("applies to queues", "", queues[p].String())
			if len(exchanges[p]) > 0 {
				changes[i].Set("applies to exchanges", "", exchanges[p].String())
			}
		}
	}
	counts, store := s.count(ctx, streams...), op.Steps
	op.Steps = operation.Steps{} // one step replaces those in store
	slices.SortFunc(tightened, func(a, b queueEffect) int { return cmp.Compare(a.Stream.Name, b.Stream.Name) })
	for _, e := range tightened {
		if c := s.describeLosses(op, e, counts); c.Destroys() {
			changes = append(changes, c)
		}
	}
	op.Add(store.Apply, changes...)
}

// lower reports whether a limit becomes stricter. 0 means no limit.
func lower(before, after int64) bool { return after != 0 && (before == 0 || after < before) }

// deletedReplicas returns the number of replicas that the queue has, and will no longer have.
func (e queueEffect) deletedReplicas() int {
	before, _ := e.before.Copies(e.Label)
	after, _ := e.after.Copies(e.Label)
	if after.Copies >= before.Copies {
		return 0
	}
	return max(len(e.Stream.Members)-after.Copies, 0)
}

// tightens reports whether the queue can lose messages or replicas. A shorter TTL applies only to new messages.
func (e queueEffect) tightens() bool { return e.deletedReplicas() > 0 || e.trims() || e.expires() }

func (e queueEffect) trims() bool {
	if e.Kind == topology.Stream {
		before, after := e.before.Keep(e.Label), e.after.Keep(e.Label)
		return lower(before.MsMax, after.MsMax) || lower(before.BytesMax, after.BytesMax) || after.Tier.Discard && !before.Tier.Discard
	}
	before, after := e.before.Settings(e.Label), e.after.Settings(e.Label)
	if !before.DropHead {
		before.LengthMax, before.BytesMax = 0, 0
	}
	return after.DropHead && (lower(before.LengthMax, after.LengthMax) || lower(before.BytesMax, after.BytesMax))
}

func (e queueEffect) expires() bool {
	return e.Kind != topology.Stream && lower(e.before.Settings(e.Label).IdleMs, e.after.Settings(e.Label).IdleMs)
}

func (s *Session) describeLosses(op *Op, e queueEffect, counts counts) operation.Change {
	c := Queue{VHost: e.VHost, Name: e.Name}.Subject()
	c.Action, c.Replicas = operation.Update, e.deletedReplicas()
	setAll(&c, "", e.before.Definition(), e.after.Definition())
	info, counted := counts[e.Stream.ID]
	limits := e.after.Settings(e.Label)
	switch {
	case e.expires() && len(info.Consumers) == 0:
		c.Action, c.Text = operation.Delete, fmt.Sprintf("Delete %s once it has been unused for %v", c.Object(),
			time.Duration(min(limits.IdleMs, math.MaxInt64/1_000_000))*time.Millisecond)
		counts.deleteAll(&c, e.Stream)
	case !e.trims():
	case !counted:
		c.Uncounted = true
	case e.Kind == topology.Stream: // retention deletes whole segments
		c.Uncounted = info.Ready > 0
	default:
		if limits.LengthMax != 0 {
			c.Messages = max(info.Ready-max(limits.LengthMax, 0), 0)
		}
		c.Uncounted = limits.BytesMax != 0 && info.Bytes > max(limits.BytesMax, 0)
		var dead topology.DeadLetter
		if (c.Messages > 0 || c.Uncounted) && json.Unmarshal(limits.ForwardTo, &dead) == nil {
			op.Warn("the messages that %s drops are dead-lettered, and are lost unless exchange %q routes them", c.Object(), dead.Exchange)
		}
	}
	return c
}
