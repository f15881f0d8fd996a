package group

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/errcode"
)

const (
	newMemberMs      = 5 * 60 * 1000 // how long one may take to join for the first time
	protocolConsumer = "consumer"
)

// Request is a request of a group, as machine.Event's What.
type Request struct {
	kmsg.Request                         // only Group or Groups of this partition
	Client       string                  // the client's id
	Host         string                  // and its address
	Random       string                  // what a new member's id ends with: unlike any other
	Restore      bool                    // a commit of an operator's, which counts whatever members the group has
	Sees         func(topic string) bool // which topics the client may see; nil: all
	Append       core.TxnAppend          // of TxnOffsetCommit: whether the transaction may begin here
	Outdated     *[]Outdated             // receives the offsets that an OffsetFetch finds in earlier histories; optional

	id uint64 // of the event
}

// TopicGone tells that a topic was deleted: what was committed for it goes. It is a machine.Event's What.
type TopicGone string

// Event returns a machine's event about a group.
func (q Request) Event(group string) statemachine.Event {
	return statemachine.Event{Key: group, What: q}
}

// expireKey is the key of the timer for offsets that are too old.
const expireKey = "\x00expire offsets"

// Coordinator is the groups of one partition: a machine.Machine.
//
// Offsets are what records say. The members of a classic group are what they repeat themselves: a record tells
// the next leader who they are, so that nobody has to join again.
type Coordinator struct {
	cfg      Config
	groups   map[string]*group
	leads    bool
	recorded map[string][]byte  // until Lead: the last record of each classic group
	spans    map[int64]*unended // of producers' transactions, by producer
	rewindAt core.Time          // when rewindOffsets is due

	keepsOffsets bool // Config.RetentionMs is the default; see expiry.go
	checking     bool // a CheckRange is unanswered

	lastTopic string // of the last applied offset; consecutive offsets share it

	now core.Now // of the present Step
	out *statemachine.Effects
}

// New is a Coordinator that knows of no group.
func New(cfg Config) *Coordinator {
	keepsOffsets := cfg.RetentionMs == 0
	cfg.setDefaults()
	return &Coordinator{cfg: cfg, keepsOffsets: keepsOffsets,
		groups: map[string]*group{}, recorded: map[string][]byte{}, spans: map[int64]*unended{}}
}

// Step takes in one event.
func (c *Coordinator) Step(now core.Now, e *statemachine.Event, out *statemachine.Effects) {
	c.now, c.out = now, out
	switch q := e.What.(type) {
	case Request:
		q.id = e.ID
		c.request(&q)
	case TopicGone:
		c.topicGone(string(q))
	case Truncated:
		c.scheduleRewind()
	case EndSessions:
		c.endSessions()
	case ReadBy:
		c.readBy(e.ID, q)
	case *Ending:
		c.endSpan(e.ID, q)
	case nil:
		c.timer(e.Key)
	default:
		core.Assert(false, "group coordinator: unexpected event type %T", q)
	}
	c.out = nil
}

func (c *Coordinator) request(e *Request) {
	switch q := e.Request.(type) {
	case *kmsg.JoinGroupRequest:
		c.join(e, q)
	case *kmsg.SyncGroupRequest:
		c.sync(e.id, q)
	case *kmsg.HeartbeatRequest:
		c.heartbeat(e.id, q)
	case *kmsg.LeaveGroupRequest:
		c.leave(e.id, q)
	case *kmsg.OffsetCommitRequest:
		c.commit(e, q)
	case *kmsg.TxnOffsetCommitRequest:
		c.txnCommit(e, q)
	case *kmsg.OffsetFetchRequest:
		c.fetch(e, q)
	case *kmsg.DescribeGroupsRequest:
		c.describe(e.id, q)
	case *kmsg.ListGroupsRequest:
		c.list(e.id, q)
	case *kmsg.DeleteGroupsRequest:
		c.remove(e.id, q)
	case *kmsg.OffsetDeleteRequest:
		c.offsetDelete(e.id, q)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		c.beat(e, q)
	case *kmsg.ConsumerGroupDescribeRequest:
		c.describeConsumers(e.id, q)
	case *kmsg.ShareGroupHeartbeatRequest:
		c.beatShare(e, q)
	case *kmsg.ShareGroupDescribeRequest:
		c.describeShares(e.id, q)
	case *kmsg.AlterShareGroupOffsetsRequest:
		c.alterShares(e.id, q)
	case *kmsg.DeleteShareGroupOffsetsRequest:
		c.forgetShares(e.id, q)
	default:
		core.Assert(false, "group coordinator: unexpected request type %T", q)
	}
}

// reply answers a request.
func (c *Coordinator) reply(id uint64, r kmsg.Response) { c.out.Reply(id, r) }

// write has a group's records written; then is called with their outcome.
func (c *Coordinator) write(g *group, rs []core.Record, then func(err error)) {
	g.writes++
	c.out.Write(statemachine.Write{Records: rs, Then: func(now core.Now, err error, out *statemachine.Effects) {
		c.endWrite(g, now, out, func() { then(err) })
	}})
}

// endWrite completes an operation that g.writes counts. It calls then, and after the last such operation, the
// functions that waited for the group to be idle.
func (c *Coordinator) endWrite(g *group, now core.Now, out *statemachine.Effects, then func()) {
	c.now, c.out = now, out
	g.writes--
	then()
	if g.writes == 0 {
		waited := g.idle
		g.idle = nil
		for _, do := range waited {
			do()
		}
	}
	c.out = nil
}

// timer does what is due in a group, or for all of them.
func (c *Coordinator) timer(key string) {
	if key == rewindKey || key == expireKey {
		c.rewindOffsets()
	}
	if key == expireKey {
		c.expireOffsets()
		c.out.Wake(expireKey, c.now.After(int64(c.cfg.RetentionCheckMs)))
	}
	if g := c.groups[key]; g != nil {
		g.due = 0
		c.groupTimers(g)
		g.reschedule(c)
	}
}

// groupTimers does what is due in one group.
func (c *Coordinator) groupTimers(g *group) {
	now := c.now.Mono
	for _, id := range slices.Sorted(maps.Keys(g.pending)) {
		if g.pending[id] <= now {
			delete(g.pending, id)
			c.tryCompleteJoin(g)
		}
	}
	for _, m := range slices.Clone(g.members) {
		if m.deadline != 0 && m.deadline <= now && !m.satisfied() && g.find(m.id) == m {
			c.removeMember(g, m)
			c.left(g, "member "+m.id+" exceeded its session timeout")
		}
	}
	c.expireModern(g)
	if g.joinDeadline != 0 && g.joinDeadline <= now {
		c.joinExpired(g)
	}
	if g.syncDeadline != 0 && g.syncDeadline <= now {
		c.syncExpired(g)
	}
	if g.departuresDue != 0 && g.departuresDue <= now {
		c.writeDepartures(g)
	}
}

// get gives a group, or nil.
func (c *Coordinator) get(name string) *group { return c.groups[name] }

func (c *Coordinator) make(name string) *group {
	g := &group{name: name, since: c.now.Wall, pending: map[string]core.Time{},
		static: map[string]string{}, offsets: map[place]offset{}}
	c.groups[name] = g
	return g
}

func (c *Coordinator) drop(g *group) {
	g.state = Dead
	g.setDue(c, 0)
	delete(c.groups, g.name)
}

// names gives the groups' names in order.
func (c *Coordinator) names() []string { return slices.Sorted(maps.Keys(c.groups)) }

// Resign forgets the groups: another node coordinates them now.
func (c *Coordinator) Resign() { clear(c.groups) }

// setDue says when the group's timers must be looked at; 0: they need not.
func (g *group) setDue(c *Coordinator, at core.Time) {
	if g.due != at {
		g.due = at
		c.out.Wake(g.name, at)
	}
}

// soon makes sure that the timers are looked at by then.
func (g *group) soon(c *Coordinator, at core.Time) {
	if g.due == 0 || at < g.due {
		g.setDue(c, at)
	}
}

// reschedule finds when the group's timers must be looked at next.
func (g *group) reschedule(c *Coordinator) {
	next := core.Time(0)
	earlier := func(t core.Time) {
		if t != 0 && (next == 0 || t < next) {
			next = t
		}
	}
	for _, t := range g.pending {
		earlier(t)
	}
	for _, m := range g.members {
		if !m.satisfied() {
			earlier(m.deadline)
		}
	}
	earlier(g.joinDeadline)
	earlier(g.syncDeadline)
	earlier(g.departuresDue)
	if g.modern != nil {
		earlier(g.modern.Settle(c.world(g.name)))
	}
	switch {
	case g.state == Dead:
		next = 0
	case next != 0 && next <= c.now.Mono:
		next = c.now.Mono + core.Millisecond
	}
	g.setDue(c, next)
}

// Code returns Kafka's code for what became of a write.
func Code(err error) int16 {
	switch core.KindOf(err) {
	case core.OK, core.Duplicate:
		return errcode.None
	case core.NotLeader, core.Fenced, core.Conflict, core.NotExist, core.Shut:
		return errcode.NotCoordinator
	case core.TooLarge:
		return errcode.UnknownServerError
	}
	return errcode.CoordinatorNotAvailable
}

// CommitCode is Code for a write of committed offsets.
func CommitCode(err error) int16 {
	if core.KindOf(err) == core.TooLarge {
		return errcode.InvalidCommitOffsetSize
	}
	return Code(err)
}
