package monitor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
	"trine/internal/service/impact"
	"trine/internal/service/operation"
	"trine/internal/util/english"
)

// Queues is what AMQP's front end does with its queues for operators, as the user's own clients would do
// it: their checks hold.
type Queues interface {
	ClusterName() string
	// VHosts returns the names of all virtual hosts.
	VHosts() []string
	// Redelivered gives how many of a queue's messages are delivered again, a second.
	Redelivered(ctx context.Context, vhost, queue string) float64
	// PlanPurge plans the deletion of the messages that are not delivered to a consumer.
	PlanPurge(ctx context.Context, by User, vhost, queue string) (*operation.Op[Purged], error)
	// PlanRequeue plans to make a batch of the messages ready that the default delivery limit has set aside.
	PlanRequeue(ctx context.Context, by User, vhost, queue string) (*operation.Op[Requeued], error)
	// DeletedWith returns the deletions of those queues that end with the connections of the clients.
	DeletedWith(ctx context.Context, clients []*Client) []operation.Change
	// PlanMove plans to move the ready messages to another queue of the virtual host. If to is empty, it returns each dead
	// letter to its original queue.
	PlanMove(ctx context.Context, by User, vhost, from, to string, limit MoveLimit) (*operation.Op[MovedMessages], error)
}

// MoveLimit ends one request of a move.
type MoveLimit struct {
	Time     time.Duration
	Messages int64 // from the head of the source, including those that are skipped
}

// Requeued is the result of a requeue.
type Requeued struct {
	Requeued int64 `json:"requeued" doc:"the number of messages that are ready again, at most 4,096; repeat the request until it is 0"`
}

// MovedMessages is the result of a move of messages.
type MovedMessages struct {
	Moved int64 `json:"moved" doc:"the number of moved messages"`
	Left  int64 `json:"left" doc:"the ready messages that remain in the source, except new ones; repeat the request until it is 0"`

	Skipped []SkippedMessages `json:"skipped,omitempty" doc:"with to_origin, the messages that cannot be returned; left does not count them"`
}

// Remaining returns the number of messages that the next request of the same move may examine.
func (m *MovedMessages) Remaining() int64 {
	n := m.Left
	for _, s := range m.Skipped {
		n += s.Count
	}
	return n
}

// SkippedMessages are messages that stay in a queue because they cannot be returned to their original queue.
type SkippedMessages struct {
	Count  int64  `json:"count"`
	Reason string `json:"reason"`
}

// User is the caller on whose behalf an operation runs, and the caller's connection.
type User struct {
	auth.Principal
	From socket.Info
}

// Place is the position of a published message.
type Place struct {
	Partition int          `json:"partition"`
	Offset    *core.Offset `json:"offset,omitempty" doc:"omitted for a queue, and for a delayed or prioritized message"`
}

// Purged is the result of a purge.
type Purged struct {
	Purged int64 `json:"purged" doc:"the number of deleted messages"`
}

// PlanPurge plans the deletion of all messages of a topic or stream queue. It fails unless all partitions are available.
func (s *Survey) PlanPurge(ctx context.Context, v *Viewer, o *Object) (*operation.Op[Purged], error) {
	if err := cmp.Or(v.Check(auth.Delete, o), o.CheckOwned("purge")); err != nil {
		return nil, err
	}
	parts, outlook := s.Parts(o), forecast.NewOutlook(s.core.Cluster().Nodes())
	for i, st := range parts {
		fail := &core.Error{Op: "purge", Name: o.Name, Kind: core.Invalid}
		switch k := &st.Keep; {
		case k.Compact && k.MsMax <= 0 && k.BytesMax <= 0:
			fail.Detail = "a compacted topic without a retention limit cannot be purged"
		case st.Role != core.RoleOwn:
			fail.Kind, fail.Detail = core.NotWritable, "it is read-only because of a link; see trine link status"
		case outlook.Service(st) != forecast.Serving:
			fail.Kind, fail.Detail = core.Unavailable, fmt.Sprintf("partition %d is unavailable, so nothing was deleted; see trine status", i)
		default:
			continue
		}
		return nil, fail
	}
	starts, ends := make([]core.Found, len(parts)), make([]core.Offset, len(parts))
	var queries errgroup.Group
	queries.SetLimit(impact.Concurrency)
	for i, st := range parts {
		queries.Go(func() (err error) {
			starts[i], ends[i], err = impact.Bounds(ctx, s.core.Log(), st)
			return err
		})
	}
	if err := queries.Wait(); err != nil {
		return nil, &core.Error{Op: "purge", Name: o.Name, Kind: core.Unavailable, Err: errors.New(err.Error()),
			Detail: "a partition did not respond, so nothing was deleted"}
	}
	var stored int64
	for i, start := range starts {
		stored += start.Gap.Count(start.Offset, ends[i])
	}
	op := new(operation.Op[Purged])
	op.Add(func(ctx context.Context) error { return s.trim(ctx, o, parts, starts, &op.Result) }, o.PurgeChanges(stored)...)
	return op, nil
}

// PurgeChanges returns the plan for a purge that deletes the given number of messages.
func (o *Object) PurgeChanges(messages int64) []operation.Change {
	if messages == 0 {
		return nil
	}
	c := operation.Change{Action: operation.Run, Kind: o.Kind, VHost: o.VHost, Name: o.Name, Messages: messages}
	if !o.Protocol.HasVHosts() {
		c.Protocol = string(o.Protocol)
	}
	c.Text = "Purge " + c.Object()
	return []operation.Change{c}
}

// trim empties one partition after another. starts has their first offsets.
func (s *Survey) trim(ctx context.Context, o *Object, parts []*core.Stream, starts []core.Found, result *Purged) error {
	for i, st := range parts {
		start, err := front.Await(ctx, func(done func(core.Offset, error)) {
			s.core.Log().Trim(core.Trim{Stream: st.ID, Before: -1}, done)
		})
		if err != nil {
			done := o.PurgeChanges(result.Purged)
			for k := range done {
				done[k].Text = fmt.Sprintf("Purge %s from the first %d of %d partitions", english.Count(result.Purged, "message"), i, len(parts))
			}
			return operation.Partial(done, fmt.Errorf("purge partition %d of %q: %w", i, o.Name, err))
		}
		result.Purged += starts[i].Gap.Count(starts[i].Offset, start)
	}
	return nil
}
