package bulk

import (
	"context"
	"errors"
	"fmt"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
)

// Caller is the authenticated sender of a request.
type Caller struct {
	Principal auth.Principal
	Client    socket.Info
}

// Protocol produces and presents messages as the clients of one protocol do.
type Protocol interface {
	// Produce stores messages with the protocol's own permission checks, validation and limits.
	// It reports each outcome to r.
	Produce(ctx context.Context, by Caller, t *Target, messages []Message, r *Results)
	// Present sets the time, key and body of m from a stored record, and the fields of a unless it is nil.
	Present(t *Target, h *record.Header, r *core.Record, m *Message, a *Attributes)
}

// Rescheduler is a Protocol that has delayed messages.
type Rescheduler interface {
	// Reschedule adjusts the attributes that Present has set for a record of the given stream, so that the message
	// keeps its delivery time if it is produced again now.
	Reschedule(stream *core.Stream, r *core.Record, now core.Stamp, a *Attributes)
}

// GroupChecker is a Protocol that restricts consumer groups beyond the access rules.
type GroupChecker interface {
	// CheckGroup returns an error if the protocol's clients could not consume the topic as the group.
	CheckGroup(name, topic string) error
}

// Subscriber is a Protocol that has queues.
type Subscriber interface {
	Subscribe(ctx context.Context, by Caller, t *Target, o SubscribeOptions) (Subscription, error)
}

// SubscribeOptions configure a Subscription.
type SubscribeOptions struct {
	Max        int  // the number of messages to deliver
	Drain      bool // lower Max to the number of messages that are ready now
	Attributes bool // include headers and properties

	// Get takes each message with a request of its own, instead of starting a consumer. The attributes of a message
	// are then its fields in the management API.
	Get bool
}

// Subscription is a consumer of a queue. Only Client is safe for concurrent use.
type Subscription interface {
	// Step performs s and adds the received messages to b.
	Step(ctx context.Context, s Step, b *Batch) (Delivered, error)
	// Client describes the subscription for the list of clients.
	Client() socket.Client
	// Close requeues the unacknowledged messages without counting a delivery attempt.
	Close()
}

// Outcome is what happened to a produced message.
type Outcome uint8

// The outcomes.
const (
	NotStored Outcome = iota
	Unknown
	Acknowledged
)

// Results collects the outcomes of a batch. Every message starts as NotStored.
type Results struct {
	Outcomes []Outcome

	// Partition and Offset locate the first message once it is acknowledged. Offset is nil if the protocol does not report it.
	Partition int
	Offset    *core.Offset

	err       error
	failed    int
	permanent bool
}

// Fail records why the message at an index was not acknowledged.
func (r *Results) Fail(index int, err error) {
	if r.err == nil || index < r.failed {
		r.err, r.failed = err, index
	}
	r.permanent = r.permanent || !Temporary(err)
}

// Err returns the error of the first message that failed, or nil.
func (r *Results) Err() error { return r.err }

// Set sets the outcome of the messages at the indexes.
func (r *Results) Set(indexes []int, o Outcome) {
	for _, i := range indexes {
		r.Outcomes[i] = o
	}
}

// Response returns the results in the form of the HTTP API.
func (r *Results) Response() *Produced {
	p := &Produced{}
	for i, o := range r.Outcomes {
		switch o {
		case NotStored:
			p.NotStored = append(p.NotStored, i)
		case Unknown:
			p.Unknown = append(p.Unknown, i)
		}
	}
	if r.err != nil {
		p.Error, p.Failed, p.Retry = httpjson.Message(r.err), r.failed, !r.permanent
	}
	if errors.Is(r.err, context.DeadlineExceeded) {
		p.Error = "timed out waiting for an acknowledgment; see trine status"
	}
	return p
}

// Temporary reports whether an operation that failed with err may succeed when it is repeated.
func Temporary(err error) bool {
	var e *core.Error
	if !errors.As(err, &e) {
		return errors.Is(err, context.DeadlineExceeded)
	}
	switch e.Kind {
	case core.NotLeader, core.NoLeader, core.Fenced, core.Refused, core.Shut, core.Unavailable, core.Unknown:
		return true
	}
	return false
}

// CheckPartition returns an error unless partition is -1 or one of the count partitions of a topic.
func CheckPartition(partition, count int) error {
	if partition < -1 || partition >= count {
		return fmt.Errorf("partition %d does not exist (the topic has partitions 0 to %d)", partition, count-1)
	}
	return nil
}
