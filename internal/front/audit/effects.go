package audit

import (
	"context"
	"maps"
	"slices"
	"sync"

	"trine/internal/core"
)

// Effects collects what one request has changed. The code that applies a change describes it, so its record does not
// depend on the interface that received the request. A nil Effects discards everything. It is safe for concurrent use.
type Effects struct {
	mu       sync.Mutex
	expected bool // the request has reached code that reports its effects
	batches  []*effectBatch
	log      *Log
}

// effectBatch is a group of changes with one result.
type effectBatch struct {
	records []Record
	outcome Outcome // empty if the changes were refused
}

type effectsKey struct{}

// WithEffects returns a context whose changes are reported to e.
func WithEffects(ctx context.Context, e *Effects) context.Context {
	return context.WithValue(ctx, effectsKey{}, e)
}

// EffectsOf returns the Effects of a context, or nil.
func EffectsOf(ctx context.Context) *Effects {
	e, _ := ctx.Value(effectsKey{}).(*Effects)
	return e
}

// Begin adds changes that are about to be applied. Pass their result to end. Until then, and after an error such as a
// timeout, they count as changes that may have been applied.
func (e *Effects) Begin(records ...Record) (end func(error)) {
	if e == nil {
		return func(error) {}
	}
	b := &effectBatch{records, Failure}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.expected, e.batches = true, append(e.batches, b)
	return func(err error) {
		e.mu.Lock()
		defer e.mu.Unlock()
		switch kind := core.KindOf(err); {
		case err == nil:
			b.outcome = Success
		case slices.Contains([]core.Kind{core.Conflict, core.Invalid, core.Denied, core.NotWritable, core.Exist, core.NotExist}, kind):
			b.outcome = ""
		}
	}
}

// Log returns a log whose successful records become effects. It is for a protocol's connection that carries out the
// request.
func (e *Effects) Log() *Log {
	if e == nil {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.expected = true; e.log == nil {
		e.log = new(Log)
		e.log.Subscribe(func(r Record) {
			if r.Outcome == Success {
				e.Begin(r)(nil)
			}
		})
	}
	return e.log
}

// describedByEffects are the operations whose effects make the record of a successful request redundant.
var describedByEffects = []string{"user.set", "user.delete", "user-limit.set", "user-limit.delete", "permission.set",
	"permission.delete", "topic-permission.set", "topic-permission.delete", "acl.create", "acl.delete", "vhost.set", "vhost.delete",
	"vhost-limit.set", "vhost-limit.delete", "policy.set", "policy.delete", "operator-policy.set", "operator-policy.delete",
	"parameter.set", "parameter.delete", "parameter.start", "global-parameter.set", "global-parameter.delete", "queue.create",
	"queue.delete", "queue.purge", "exchange.create", "exchange.delete", "binding.create", "binding.delete", "topic.create",
	"topic.alter", "topic.set", "topic.delete", "group.create", "group.alter", "broker.alter"}

// MaxEffects limits the records for the effects of one request. Any further effects are only counted.
const MaxEffects = 50_000

const uncertainEffect = "the result is not known; the change may have been applied"

// Resolve returns the records of a request that has ended. requested describes what the client asked for, and must
// not be empty. The effects follow those records, or replace them if they describe the change completely.
func (e *Effects) Resolve(requested ...Record) []Record {
	if e == nil {
		return requested
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	var effects, all []Record
	for _, b := range e.batches {
		for i := 0; i < len(b.records) && b.outcome != ""; i++ {
			r, by := b.records[i], &requested[0]
			r.User, r.Backend, r.Address, r.Protocol, r.Routine = by.User, by.Backend, by.Address, by.Protocol, false
			if r.Outcome = b.outcome; r.Outcome != Success {
				r.Reason = uncertainEffect
			}
			effects = append(effects, r)
		}
	}
	if len(effects) > MaxEffects {
		effects = append(effects[:MaxEffects], Omitted(effects[MaxEffects], len(effects)-MaxEffects))
	}
	for _, r := range requested {
		if e.expected && r.Outcome == Success && slices.Contains(describedByEffects, r.Operation) {
			if len(effects) > 0 {
				continue
			}
			details := map[string]string{"changed": "false"}
			maps.Copy(details, r.Details)
			r.Details = details
		}
		all = append(all, r)
	}
	return append(all, effects...)
}
