package shares

import (
	"cmp"

	"trine/internal/core"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/groups"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/sharegroup"
	"trine/internal/protocol/kafka/sharegroup/inflight"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/monitor"
)

// Config has the dependencies of a Service.
type Config struct {
	Node   *env.Node
	Topics *topics.Registry
	Groups *groups.Service
	States *States
}

// Service handles the requests of share groups. It is safe for concurrent use.
type Service struct {
	Config
	leader *sharegroup.Shares // the sessions and acquired records of the partitions that this node leads
}

// New returns a service, which serves the partitions that PartitionChanged reports.
func New(cfg Config) *Service {
	s, node := &Service{Config: cfg}, cfg.Node
	s.leader = sharegroup.New(sharegroup.Config{Self: node.ID, Log: func() sharegroup.Log { return node.Core.Log() },
		Store: cfg.States.ask, Group: s.GroupSettings, SessionsMax: cfg.Groups.Rules.Shares.WithDefaults().Sessions,
		Now: node.Now, Later: node.Later, Logger: node.Log,
		Skipped: func(group, stream string, records inflight.Skipped) {
			node.Log.Warn("share group skipped records after too many deliveries", "group", group, "stream", stream,
				"records", records.Records, "first", records.First, "last", records.Last)
			node.Events.Add(skippedEvent(group, stream, records))
		}})
	return s
}

// PartitionChanged starts or stops the delivery from a partition, and a state coordinator.
func (s *Service) PartitionChanged(c topics.PartitionChange) {
	if c.Topic == topics.ShareGroupState {
		s.States.hosts.Led(c.Index, c.Current())
	}
	s.leader.Led(c.Stream, c.Deleted)
}

// GroupSettings returns a group's settings, with the broker's defaults for those that it does not set.
func (s *Service) GroupSettings(name string) sharegroup.Group {
	own, broker := settings.ShareGroup(s.Groups.Settings.Told(name)), s.Groups.Rules.Shares.WithDefaults()
	return sharegroup.Group{
		Lock:      core.Time(cmp.Or(own.LockMs, broker.LockMs)) * core.Millisecond,
		Stable:    own.Committed,
		NoRenewal: own.NoRenewal,
		Limits:    inflight.Limits{Deliveries: cmp.Or(own.Deliveries, broker.Deliveries), InFlight: cmp.Or(own.InFlight, broker.InFlight)},
		Reset:     sharegroup.Reset{Earliest: own.Earliest, Ago: core.Stamp(own.AgoMs)},
	}
}

// GroupSettingsChanged applies a group's changed settings to the partitions that it reads.
func (s *Service) GroupSettingsChanged(name string) { s.leader.Reconfigure(name) }

// InFlight returns the unacknowledged records in the partitions that this node leads.
func (s *Service) InFlight() (all []monitor.InFlight) {
	s.leader.EachAcquired(func(group string, stream core.StreamID, records int64) {
		all = append(all, monitor.InFlight{Group: group, Stream: stream, Records: records})
	})
	return all
}
