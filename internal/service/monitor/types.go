package monitor

import (
	"fmt"
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/socket"
)

// Object is a queue, a stream queue or a topic. Numbers that are nil are not known.
type Object struct {
	Protocol   sharing.Protocol `json:"protocol"`
	Kind       string           `json:"kind"` // queue, stream or topic
	VHost      string           `json:"vhost,omitempty"`
	Name       string           `json:"name"`
	Type       string           `json:"type"`             // in its users' words: quorum queue
	Stream     string           `json:"stream,omitempty"` // the catalog's name, where it has one stream
	Partitions int              `json:"partitions"`
	Internal   bool             `json:"internal,omitempty"` // no client made it
	Waiting    *int64           `json:"waiting,omitempty"`  // messages that a queue has not given to a consumer
	Unacked    *int64           `json:"unacked,omitempty"`  // that consumers have and did not acknowledge
	Delayed    int64            `json:"delayed,omitempty"`  // that wait for a retry; not set in lists
	Stored     *int64           `json:"stored,omitempty"`   // that can be read
	Bytes      *int64           `json:"bytes,omitempty"`
	In         *float64         `json:"in,omitempty"`  // messages a second
	Out        *float64         `json:"out,omitempty"` // likewise
	Change     *float64         `json:"change,omitempty"`
	Consumers  *int             `json:"consumers,omitempty"`
	Groups     *int             `json:"groups,omitempty"`
	Promise    Promise          `json:"promise"`
	Partial    bool             `json:"partial,omitempty"`     // the numbers omit the partitions that are down
	SharedFrom string           `json:"shared_from,omitempty"` // PROTOCOL/NAME, if another protocol owns it

	Tier *TierSizes `json:"tier,omitempty"` // if it uses tiered storage

	DeadLetters int64 `json:"dead_letters,omitempty"` // that wait for their target; not set in lists

	Backlog *int64 `json:"backlog,omitempty" doc:"a queue's ready messages, or those that the slowest consumer of a topic or stream has not read"`

	settled    float64 // of a queue's messages, a second
	low, since int64   // see track
}

// Promise is what an object does now, and what one more failure means for it: the worst of its parts.
type Promise struct {
	State        string        `json:"state"` // ok, single, unknown, at_risk or down
	Text         string        `json:"text"`  // 3 replicas, flushed by a majority
	Survives     int           `json:"survives"`
	LosesNothing bool          `json:"loses_nothing"`
	WaitsFor     []core.NodeID `json:"waits_for,omitempty"`

	ReadOnly          bool        `json:"read_only,omitempty"`          // it is down for publishers only
	UnreachableLeader core.NodeID `json:"unreachable_leader,omitempty"` // it runs, but the asked node cannot reach it

	// Affected and Partitions are set if only some of the partitions are down.
	Affected   int `json:"affected_partitions,omitempty"`
	Partitions int `json:"total_partitions,omitempty"`
}

// String returns the state and the declared promise, as commands print them.
func (p Promise) String() string { return p.Label() + ": " + p.Text }

// Label returns the state as tables print it.
func (p Promise) Label() string {
	label := strings.ReplaceAll(p.State, "_", " ")
	switch {
	case p.State == single:
		return "not fault tolerant"
	case p.ReadOnly:
		label = "read-only"
	}
	if p.Affected > 0 {
		return fmt.Sprintf("%d of %d %s", p.Affected, p.Partitions, label)
	}
	return label
}

// unavailable reports whether the object cannot even be read through the asked node.
func (p *Promise) unavailable() bool {
	return p.State == down && !p.ReadOnly || p.UnreachableLeader != 0
}

// Group is a consumer group. The list of groups has neither Members nor Partitions.
type Group struct {
	Protocol    sharing.Protocol `json:"protocol"`
	Name        string           `json:"name"`
	State       string           `json:"state,omitempty"` // in its protocol's words: stable, empty
	MemberCount int              `json:"member_count"`
	Members     []Member         `json:"members,omitempty"`
	Lag         *int64           `json:"lag,omitempty"`    // messages
	LagMs       *int64           `json:"lag_ms,omitempty"` // how old the first message is that it has not read
	Change      *float64         `json:"change,omitempty"` // of the lag, a second
	Topics      []string         `json:"topics"`
	Partitions  []Progress       `json:"partitions,omitempty"`

	Type          string    `json:"type,omitempty"`           // Kafka: classic, consumer or share
	ReadCommitted bool      `json:"read_committed,omitempty"` // share groups: only committed records are delivered
	InFlight      *int64    `json:"in_flight,omitempty"`      // share groups: records acquired and not acknowledged
	Why           string    `json:"why,omitempty"`            // the reason why it lags; see For
	BlockedBy     []Blocker `json:"blocked_by,omitempty"`

	incoming *float64 // messages per second
}

// Member is one consumer of a group.
type Member struct {
	ID         string `json:"id"`
	Client     string `json:"client,omitempty"`
	Host       string `json:"host,omitempty"`
	Partitions int    `json:"partitions"`
}

// Progress is how far a group has read one partition.
type Progress struct {
	Topic     string        `json:"topic"`
	Partition int           `json:"partition"`
	Broker    string        `json:"broker,omitempty"`   // RocketMQ's, which numbers its queues by itself
	TopicID   string        `json:"topic_id,omitempty"` // of a share group that is restored, and of no other
	Stream    core.StreamID `json:"stream_id"`          // End, Lag and LagMs are worked out from that
	Member    string        `json:"member,omitempty"`
	Offset    *core.Offset  `json:"offset,omitempty"`   // nil: it has committed none
	Settled   int64         `json:"settled,omitempty"`  // messages from there on that a share group is done with, too
	Metadata  string        `json:"metadata,omitempty"` // what its client noted with that
	End       *core.Offset  `json:"end,omitempty"`
	Lag       *int64        `json:"lag,omitempty"`
	LagMs     *int64        `json:"lag_ms,omitempty"`
	InFlight  *int64        `json:"in_flight,omitempty"` // of a share group

	skipped int64 // unused offsets between the first unread message and End that are not in Settled
}

// Client is a connection.
type Client struct {
	Protocol sharing.Protocol `json:"protocol"`
	Variant  string           `json:"variant,omitempty"` // see socket.Client
	ID       string           `json:"id"`                // on its node, to close it by
	Name     string           `json:"name,omitempty"`    // that it gave itself
	Address  string           `json:"address"`
	User     string           `json:"user,omitempty"`
	OAuth    bool             `json:"oauth,omitempty"` // the user logged in with a token

	AuthBackend string `json:"auth_backend,omitempty"` // the external backend that provides the user's rights

	Software string           `json:"software,omitempty"`
	Node     core.NodeID      `json:"node"`
	TLS      bool             `json:"tls"`
	Since    int64            `json:"since,omitempty"` // ms since 1970
	In       *float64         `json:"in,omitempty"`    // bytes a second
	Out      *float64         `json:"out,omitempty"`
	Unacked  *int64           `json:"unacked,omitempty"`
	Blocked  bool             `json:"blocked,omitempty"`
	State    string           `json:"state,omitempty"`
	Group    string           `json:"group,omitempty"`
	VHost    string           `json:"vhost,omitempty"`
	Server   string           `json:"server"`          // the node's address that it called
	Reads    []socket.Reading `json:"reads,omitempty"` // the first hundred

	Connections []Connection `json:"connections,omitempty"` // if several were merged; Address is then the host
}
