package operator

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/groups"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/shares"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/protocol/kafka/txn/driver"
	"trine/internal/service/monitor"
)

// Config has the dependencies of a Monitor.
type Config struct {
	Node           *env.Node
	Topics         *topics.Manager
	Groups         *groups.Service
	Shares         *shares.Service
	Transactions   *driver.Desk
	BlockedFetches func() []monitor.BlockedFetch
}

// Monitor is the operator's view of one node. It is safe for concurrent use.
type Monitor struct{ cfg Config }

var (
	_ monitor.Keeper          = (*Monitor)(nil)
	_ monitor.Replicator      = (*Monitor)(nil)
	_ monitor.Transactor      = (*Monitor)(nil)
	_ monitor.WarningReporter = (*Monitor)(nil)
)

// NewMonitor returns the monitor of a node.
func NewMonitor(cfg Config) *Monitor { return &Monitor{cfg} }

// Protocol returns the protocol's name.
func (m *Monitor) Protocol() sharing.Protocol { return interop.Name }

// Clients returns none, because each Kafka client has a socket, which reports it.
func (m *Monitor) Clients(context.Context) ([]monitor.Client, error) { return nil, nil }

// Warnings returns the conflicts between the nodes' topic defaults.
func (m *Monitor) Warnings() []monitor.Warning { return m.cfg.Topics.Warnings() }

// InFlight returns the unacknowledged records of share groups in the partitions that this node leads.
func (m *Monitor) InFlight() []monitor.InFlight { return m.cfg.Shares.InFlight() }

// Homes returns the node that coordinates a group, if there is one.
func (m *Monitor) Homes(name string) []core.NodeID {
	if s := m.cfg.Topics.Get(topics.ConsumerOffsets).CoordinatorStream(name); s != nil && s.Leader != 0 {
		return []core.NodeID{s.Leader}
	}
	return nil
}

// Places returns a topic's partitions.
func (m *Monitor) Places(topic string) (all []monitor.Progress) {
	_ = m.eachStream(topic, func(index int32, s *core.Stream) error { // this function returns no error
		all = append(all, monitor.Progress{Topic: topic, Partition: int(index), Stream: s.ID})
		return nil
	})
	return all
}

// Prepared reports whether the offsets topic exists.
func (m *Monitor) Prepared(ctx context.Context) (bool, error) {
	if m.cfg.Topics.Exists(topics.ConsumerOffsets) {
		return true, nil
	}
	err := front.AwaitDone(ctx, m.cfg.Node.Cluster().Sync)
	return m.cfg.Topics.Exists(topics.ConsumerOffsets), err
}

// Prepare creates the offsets topic unless it exists.
func (m *Monitor) Prepare(ctx context.Context) error {
	if exists, err := m.Prepared(ctx); exists || err != nil {
		return err
	}
	return front.AwaitDone(ctx, func(done func(error)) { m.cfg.Topics.CreateInternal(topics.ConsumerOffsets, done) })
}

// EnsureCoordinator returns the node that coordinates a group, or 0. It creates the offsets topic if necessary.
func (m *Monitor) EnsureCoordinator(ctx context.Context, name string) core.NodeID {
	_ = m.Prepare(ctx) // a failure leaves the group without a coordinator
	return cmp.Or(m.Homes(name)...)
}

// progress returns the entry for a partition, without an offset.
func (m *Monitor) progress(topic string, index int32) monitor.Progress {
	return monitor.Progress{Topic: topic, Partition: int(index), Stream: m.cfg.Topics.StreamID(topic, index)}
}

// eachStream calls visit for the partitions of a topic until it fails.
func (m *Monitor) eachStream(topic string, visit func(index int32, s *core.Stream) error) error {
	if t := m.cfg.Topics.Get(topic); t != nil {
		for _, p := range t.Partitions {
			if s := p.Stream.Load(); s != nil {
				if err := visit(p.Index, s); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// ask sends a request to a coordinator, and waits for the response.
func ask[R kmsg.Response](ctx context.Context, coordinator *host.Leader, name string, req group.Request) (R, error) {
	return front.Await(ctx, func(done func(R, error)) {
		groups.Ask(coordinator, name, req, func(resp kmsg.Response) { done(resp.(R), nil) })
	})
}

// askAbout is like ask, for the coordinator of a group. op names the operation in an error.
func askAbout[R kmsg.Response](ctx context.Context, m *Monitor, op, name string, req group.Request) (resp R, err error) {
	coordinator := m.cfg.Groups.Coordinator(name)
	if coordinator == nil {
		return resp, groupError(op, name, errcode.NotCoordinator)
	}
	return ask[R](ctx, coordinator, name, req)
}

// groupError converts the error code of a coordinator.
func groupError(op, name string, code int16) error {
	fail := func(kind core.Kind, detail string) error {
		return &core.Error{Op: op, Name: name, Kind: kind, Detail: detail}
	}
	switch code {
	case errcode.None:
		return nil
	case errcode.GroupIDNotFound:
		return fail(core.NotExist, "")
	case errcode.NonEmptyGroup, errcode.UnknownMemberID:
		return fail(core.Conflict, "the group has active members; stop them first")
	case errcode.OffsetMetadataTooLarge:
		return fail(core.Invalid, "offset metadata exceeds offset.metadata.max.bytes")
	case errcode.TopicAuthorizationFailed:
		return fail(core.Denied, "")
	}
	return fail(core.Unavailable, "the group coordinator is not available; retry later")
}
