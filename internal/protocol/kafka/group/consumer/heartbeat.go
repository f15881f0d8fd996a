package consumer

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group/assign"
)

// The epochs with which a member says that it joins, or leaves.
const (
	joining int32 = 0
	leaving int32 = -1
)

// Fault is why a request is refused.
type Fault struct {
	Code int16
	Text string
}

func (f *Fault) Error() string { return f.Text }

func fault(code int16, text ...string) *Fault { return &Fault{code, strings.Join(text, "")} }

// Client is who sends a request.
type Client struct {
	ID, Host string
	Random   string // for a member that has no id yet: unlike any other
}

// Check refuses heartbeats that no group can take. assignors are the names of those that members may ask for; the first
// is the default.
func Check(q *kmsg.ConsumerGroupHeartbeatRequest, assignors []string) *Fault {
	empty := func(s *string) bool { return s != nil && strings.TrimSpace(*s) == "" }
	bad := func(text string) *Fault { return fault(errcode.InvalidRequest, text) }
	switch {
	case (q.Version >= 1 || q.MemberEpoch > 0 || q.MemberEpoch == leaving) && empty(&q.MemberID):
		return bad("MemberId can't be empty.")
	case empty(&q.Group):
		return bad("GroupId can't be empty.")
	case empty(q.InstanceID):
		return bad("InstanceId can't be empty.")
	case empty(q.RackID):
		return bad("RackId can't be empty.")
	case q.MemberEpoch < Away:
		return bad("MemberEpoch is invalid.")
	case q.MemberEpoch == Away && q.InstanceID == nil:
		return bad("InstanceId can't be null.")
	case q.MemberEpoch != joining:
	case q.RebalanceTimeoutMillis == -1:
		return bad("RebalanceTimeoutMs must be provided in first request.")
	case q.Topics == nil || len(q.Topics) > 0:
		return bad("TopicPartitions must be empty when (re-)joining.")
	case q.SubscribedTopicNames == nil && q.SubscribedTopicRegex == nil:
		return bad("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.")
	}
	if q.ServerAssignor != nil && !slices.Contains(assignors, *q.ServerAssignor) {
		return fault(errcode.UnsupportedAssignor, "ServerAssignor ", *q.ServerAssignor, " is not supported. Supported assignors: ",
			strings.Join(assignors, ", "), ".")
	}
	return nil
}

// Heartbeat answers a member that joins, stays or leaves. The answer is true once the records are committed.
func (c *Change) Heartbeat(q *kmsg.ConsumerGroupHeartbeatRequest, who Client) *kmsg.ConsumerGroupHeartbeatResponse {
	r := q.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	f := Check(q, c.w.Assignors)
	switch {
	case f != nil:
	case q.MemberEpoch < joining:
		f = c.leave(q, r)
	default:
		f = c.heartbeat(q, who, r)
	}
	if f != nil {
		c.Undo()
		r.ErrorCode, r.ErrorMessage = f.Code, &f.Text
	}
	return r
}

func (c *Change) leave(q *kmsg.ConsumerGroupHeartbeatRequest, r *kmsg.ConsumerGroupHeartbeatResponse) *Fault {
	if !c.g.Exists() {
		return fault(errcode.GroupIDNotFound, "Group ", c.g.name, " not found.")
	}
	m, f := c.g.identify(q.MemberID, q.InstanceID)
	if f != nil {
		return f
	}
	r.MemberID, r.MemberEpoch = &q.MemberID, q.MemberEpoch
	if q.MemberEpoch == leaving {
		c.Remove(m.ID)
		return nil
	}
	gone := m.withoutEpochs()
	gone.Epoch, gone.Last, gone.Revoking = Away, Away, nil
	c.put(aboutState, m.ID, stateValue(c.g.kind, &gone))
	return nil
}

// identify finds the member that a request names.
func (g *Group) identify(id string, instance *string) (*Member, *Fault) {
	if instance == nil {
		if m := g.Member(id); m != nil {
			return m, nil
		}
		return nil, fault(errcode.UnknownMemberID, "Member ", id, " is not a member of group ", g.name, ".")
	}
	m := g.Static(*instance)
	switch {
	case m == nil:
		return nil, fault(errcode.UnknownMemberID, "Instance id ", *instance, " is unknown.")
	case m.ID != id:
		return nil, fault(errcode.FencedInstanceID, "Static member ", id, " with instance id ", *instance,
			" was fenced by member ", m.ID, ".")
	}
	return m, nil
}

func (c *Change) heartbeat(q *kmsg.ConsumerGroupHeartbeatRequest, who Client,
	r *kmsg.ConsumerGroupHeartbeatResponse) *Fault {
	join := q.MemberEpoch == joining
	if !join && !c.g.Exists() {
		return fault(errcode.GroupIDNotFound, "Consumer group ", c.g.name, " not found.")
	}
	id := q.MemberID
	if id == "" {
		id = who.Random
	}
	if f := c.full(id, q.InstanceID); f != nil {
		return f
	}
	var owned *assign.Set
	if q.Topics != nil {
		owned = new(ownedSet(q.Topics))
	}
	said := owned
	if join {
		if f := c.admit(id, q.InstanceID, false); f != nil {
			return f
		}
	} else {
		m, f := c.g.identify(id, q.InstanceID)
		if f == nil {
			f = m.inEpoch(q.MemberEpoch, owned)
		}
		if f != nil {
			return f
		}
		if q.MemberEpoch != m.Epoch {
			owned = nil // it is as old as the epoch: the member may have got more since
		}
	}
	m := c.Enter(id)
	before := *m
	m.hear(q, who)
	changed, f := c.subscribe(m)
	if f != nil {
		return f
	}
	now := c.Reconcile(id, owned, changed)
	c.base.heard(c.w, id, c.w.SessionMs)
	r.MemberID, r.MemberEpoch, r.HeartbeatIntervalMillis = &id, now.Epoch, c.w.HeartbeatMs
	if now.State == Waiting {
		r.HeartbeatIntervalMillis = min(c.w.HeartbeatMs, soonMs)
	}
	// Who sends everything has missed an answer, and so has who lacks what it was assigned.
	full := q.RebalanceTimeoutMillis != -1 && said != nil && (q.SubscribedTopicNames != nil || q.SubscribedTopicRegex != nil)
	if join || full || !now.Assigned.Equal(before.Assigned) || said != nil && len(now.Assigned.Without(*said)) > 0 {
		r.Assignment = assignment(now.Assigned)
	}
	return nil
}

// soonMs is the heartbeat interval of a member that is about to get partitions. Nobody reads them until it asks.
const soonMs = 200

func ownedSet(ts []kmsg.ConsumerGroupHeartbeatRequestTopic) assign.Set {
	parts := make([]assign.TopicPartitions, len(ts))
	for i := range ts {
		parts[i] = assign.TopicPartitions{Topic: ts[i].TopicID, Partitions: ts[i].Partitions}
	}
	return assign.SetOf(parts)
}

func assignment(s assign.Set) *kmsg.ConsumerGroupHeartbeatResponseAssignment {
	a := &kmsg.ConsumerGroupHeartbeatResponseAssignment{Topics: []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{}}
	for i := range s {
		a.Topics = append(a.Topics, kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: s[i].Topic, Partitions: s[i].Partitions})
	}
	return a
}

// full refuses those for whom a group has no room. Who takes the place of a static member needs none.
func (c *Change) full(id string, instance *string) *Fault {
	if c.w.SizeMax > 0 && c.g.Size() >= c.w.SizeMax && c.g.Member(id) == nil && (instance == nil || c.g.Static(*instance) == nil) {
		return fault(errcode.GroupMaxSizeReached, "The consumer group has reached its maximum capacity of ", itoa(int32(c.w.SizeMax)), " members.")
	}
	return nil
}

// admit lets a member join. A static member takes the place of the one that it was before, unless that still
// lives; with the classic protocol, the last to come is always right.
func (c *Change) admit(id string, instance *string, classic bool) *Fault {
	if instance == nil {
		return nil
	}
	old := c.g.Static(*instance)
	switch {
	case old == nil || old.ID == id:
		return nil
	case !classic && old.Classic == nil && old.Epoch != Away:
		return fault(errcode.UnreleasedInstanceID, "Static member ", id, " with instance id ", *instance,
			" cannot join the group because the instance id is owned by ", old.ID, " member.")
	}
	m, target := old.withoutEpochs(), c.g.targets[old.ID]
	m.ID, m.Epoch, m.Last = id, joining, joining
	c.forget(old.ID)
	c.put(aboutMember, id, memberValue(c.g.kind, &m))
	c.put(aboutTarget, id, targetValue(target))
	c.put(aboutState, id, stateValue(c.g.kind, &m))
	return nil
}

// inEpoch refuses a member that comes in another epoch than its own. If it missed the last answer, it comes in the
// epoch before, and has nothing but what is still its own.
func (m *Member) inEpoch(epoch int32, owned *assign.Set) *Fault {
	switch {
	case epoch == m.Epoch, epoch == m.Last && owned != nil && len(owned.Without(m.Assigned)) == 0:
		return nil
	case epoch > m.Epoch:
		return fault(errcode.FencedMemberEpoch, "The consumer group member has a greater member epoch (", itoa(epoch),
			") than the one known by the group coordinator (", itoa(m.Epoch),
			"). The member must abandon all its partitions and rejoin.")
	}
	return fault(errcode.FencedMemberEpoch, "The consumer group member has a smaller member epoch (", itoa(epoch),
		") than the one known by the group coordinator (", itoa(m.Epoch),
		"). The member must abandon all its partitions and rejoin.")
}

// hear takes in what a request says of its member: null stands for what has not changed.
func (m *Member) hear(q *kmsg.ConsumerGroupHeartbeatRequest, who Client) {
	take := func(to *string, from *string) {
		if from != nil {
			*to = *from
		}
	}
	take(&m.Instance, q.InstanceID)
	take(&m.Rack, q.RackID)
	take(&m.Pattern, q.SubscribedTopicRegex)
	take(&m.Assignor, q.ServerAssignor)
	if q.RebalanceTimeoutMillis != -1 {
		m.RebalanceMs = q.RebalanceTimeoutMillis
	}
	if q.SubscribedTopicNames != nil {
		m.Topics = ordered(q.SubscribedTopicNames)
	}
	m.Client, m.Host, m.Classic = who.ID, who.Host, nil
}

// ordered returns names as records have them.
func ordered(names []string) []string {
	out := slices.Clone(names)
	slices.Sort(out)
	return slices.Compact(out)
}

// subscribe writes what a member says of itself, and what follows from it for the group.
func (c *Change) subscribe(m *Member) (changed bool, f *Fault) {
	old := ""
	if o := c.g.Member(m.ID); o != nil {
		old = o.Pattern
	}
	if m.Pattern != "" && m.Pattern != old && !c.g.uses(m.Pattern) {
		if _, err := Compile(m.Pattern); err != nil {
			why := err.Error()
			if e := new(syntax.Error); errors.As(err, &e) {
				why = string(e.Code)
			}
			return false, fault(errcode.InvalidRegularExpression, "SubscribedTopicRegex `", m.Pattern, "` is not a valid regular expression: ", why, ".")
		}
	}
	names := c.Update(m)
	pattern := m.Pattern != old
	_, resolved := c.g.patterns[m.Pattern]
	if pattern {
		c.dropPatterns()
	}
	// What a new pattern matches comes later, and raises the epoch then.
	c.Advance(names || pattern && (resolved || m.Pattern == ""), nil)
	return names || pattern, nil
}

// Compile reads a pattern, which must match the whole name of a topic.
func Compile(pattern string) (*regexp.Regexp, error) {
	if _, err := regexp.Compile(pattern); err != nil { // what is wrong, as its author wrote it
		return nil, err
	}
	return regexp.Compile(`\A(?:` + pattern + `)\z`)
}
