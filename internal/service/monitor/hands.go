package monitor

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	mathrand "math/rand/v2"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop"
	"trine/internal/front/interop/convert"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
)

// Queues is what AMQP's front end does with its queues for operators, as the user's own clients would do
// it: their checks hold.
type Queues interface {
	ClusterName() string
	// VHosts returns the names of all virtual hosts.
	VHosts() []string
	// Redelivered gives how many of a queue's messages are delivered again, a second.
	Redelivered(ctx context.Context, vhost, queue string) float64
	Publish(ctx context.Context, by User, vhost, queue string, m *Publishing) error
	// Purge counts what it dropped: messages that no consumer has.
	Purge(ctx context.Context, by User, vhost, queue string) (int64, error)
	// Requeue makes a batch of the messages ready that the default delivery limit has set aside, and counts them.
	Requeue(ctx context.Context, by User, vhost, queue string) (int64, error)
	// Move moves what no consumer has to another queue of the virtual host. What is left after until stays.
	Move(ctx context.Context, by User, vhost, from, to string, until time.Time) (moved, left int64, err error)
}

// User is the caller on whose behalf an operation runs, and the caller's connection.
type User struct {
	auth.Principal
	From socket.Info
}

// Publishing is a message to be published.
type Publishing struct {
	Partition  *int
	Key        []byte // nil: none
	Headers    map[string]any
	Properties map[string]any // AMQP's
	Body       []byte
}

// Place is where a message stands. A queue does not say its offset.
type Place struct {
	Partition int          `json:"partition"`
	Offset    *core.Offset `json:"offset,omitempty"`
}

// Publish appends a message to a topic, where its protocol's clients find it as one of their own.
func (s *Survey) Publish(ctx context.Context, v *Viewer, o *Object, m *Publishing) (*Place, error) {
	if err := v.Check(auth.Write, o); err != nil {
		return nil, err
	}
	parts, at := s.Parts(o), 0
	switch {
	case len(parts) == 0:
		return nil, &core.Error{Op: "publish", Name: o.Name, Kind: core.NotExist}
	case m.Partition != nil:
		if at = *m.Partition; at < 0 || at >= len(parts) {
			return nil, httpjson.InvalidParameter("partition", fmt.Sprint(at), fmt.Sprintf("is out of range (0 to %d)", len(parts)-1))
		}
	case m.Key != nil:
		at = convert.Partition(m.Key, len(parts))
	default:
		at = mathrand.IntN(len(parts))
	}
	if parts[at].Keep.Compact && m.Key == nil {
		return nil, &core.Error{Op: "publish", Name: o.Name, Kind: core.Invalid,
			Detail: "a message key is required because the topic is compacted"}
	}
	a, err := front.Await(ctx, func(done func(core.Appended, error)) {
		s.core.Log().Append([]core.Append{{Stream: parts[at].ID, Origin: core.OriginClient, Records: []core.Record{m.record(o.Protocol)}, To: appender(done),
			WaitMax: appendMax}})
	})
	if err != nil {
		return nil, err
	}
	return &Place{at, &a.Base}, nil
}

// appendMax is how long a message waits for its topic's leader.
const appendMax = 5 * core.Second

type appender func(core.Appended, error)

func (a appender) Appended(_ uint64, at core.Appended, err error) { a(at, err) }

// record gives the message as its protocol's clients would have written it.
func (m *Publishing) record(p sharing.Protocol) core.Record {
	r := core.Record{Stamp: -1, Key: m.Key, Value: m.Body}
	for _, name := range slices.Sorted(maps.Keys(m.Headers)) {
		r.Headers = append(r.Headers, core.Header{Key: name, Value: textOf(m.Headers[name])})
	}
	if i := interop.Find(p); i != nil && i.Write != nil {
		return i.Write(r)
	}
	return r
}

// textOf gives a header's value: what has parts as JSON.
func textOf(v any) []byte {
	switch v := v.(type) {
	case nil:
		return nil
	case string:
		return []byte(v)
	}
	b, err := json.Marshal(v)
	core.Assert(err == nil, "failed to re-encode JSON value: %v", err)
	return b
}

// Purge deletes all that a topic or a stream queue stores, and counts it.
func (s *Survey) Purge(ctx context.Context, v *Viewer, o *Object) (int64, error) {
	if err := v.Check(auth.Delete, o); err != nil {
		return 0, err
	}
	if err := o.CheckOwned("purge"); err != nil {
		return 0, err
	}
	purged := int64(0)
	for _, st := range s.Parts(o) {
		if k := &st.Keep; k.Compact && k.MsMax <= 0 && k.BytesMax <= 0 {
			return 0, &core.Error{Op: "purge", Name: o.Name, Kind: core.Denied,
				Detail: "a compacted topic without a retention limit cannot be purged"}
		}
		before, err := s.Messages.Bounds(ctx, st)
		if err != nil {
			return purged, err
		}
		first, err := s.findStart(ctx, st.ID)
		if err != nil {
			return purged, err
		}
		start, err := front.Await(ctx, func(done func(core.Offset, error)) {
			s.core.Log().Trim(core.Trim{Stream: st.ID, Before: -1}, done)
		})
		if err != nil {
			return purged, err
		}
		purged += first.Gap.Count(before.Start, start)
	}
	return purged, nil
}
