package consumer

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group/assign"
)

// catalog is the topics of a test.
type catalog struct {
	topics  map[string]assign.Topic
	version uint64
	made    byte
}

func (c *catalog) Topic(name string) (assign.Topic, bool) { t, ok := c.topics[name]; return t, ok }
func (c *catalog) Version() uint64                        { return c.version }
func (c *catalog) Name(id [16]byte) (string, bool) {
	for name, t := range c.topics {
		if t.ID == id {
			return name, true
		}
	}
	return "", false
}

// put creates a topic or changes its size; 0 deletes it.
func (c *catalog) put(name string, partitions int32) {
	if c.topics == nil {
		c.topics = map[string]assign.Topic{}
	}
	c.version++
	t, known := c.topics[name]
	if !known {
		c.made++
		t.ID = [16]byte{c.made * 37, c.made}
	}
	if t.Partitions = partitions; partitions == 0 {
		delete(c.topics, name)
		return
	}
	c.topics[name] = t
}

// world is one group, its log, and its clients.
type world struct {
	r      *rand.Rand
	topics catalog
	now    core.Time
	group  *Group
	log    []core.Record
	agents []*agent
	made   int
	plant  string // a bug
	stale  []func()
	loud   bool // it is traced
	trace  []string
}

func newWorld(seed uint64, plant string) *world {
	w := &world{r: rand.New(rand.NewPCG(seed, 7)), group: New("g", Consumer), now: core.Second, plant: plant}
	w.topics.put("a", 4)
	w.topics.put("b", 2)
	return w
}

func (w *world) env() *World {
	return &World{Now: core.Now{Mono: w.now, Wall: core.Stamp(w.now / core.Millisecond)}, Topics: &w.topics,
		Assignors: Assignors, Settings: Settings{SessionMs: 45000, HeartbeatMs: 5000, SizeMax: 6}}
}

func (w *world) say(text string, args ...any) {
	if !w.loud {
		return
	}
	w.trace = append(w.trace, fmt.Sprintf("%5d s: ", w.now/core.Second)+fmt.Sprintf(text, args...))
}

// commit writes what a change says and has the group take it in.
func (w *world) commit(ch *Change) {
	for i := range ch.Records {
		r := &ch.Records[i]
		k, ok := ReadKey(r.Key)
		if !ok {
			panic("a key that nobody can read")
		}
		w.log = append(w.log, *r)
		w.group.Apply(k, r.Value)
		if w.plant == "forgets what is revoked" && k.subject == aboutState && w.group.members[k.of] != nil {
			m := *w.group.members[k.of]
			m.Revoking = nil
			w.group.members[k.of] = &m
		}
	}
	w.group.Settle(w.env())
}

// compacted returns the log as a cleaner may leave it: the last record of each key, in any order.
func (w *world) compacted() (out []core.Record) {
	last := map[string]core.Record{}
	for _, r := range w.log {
		last[string(r.Key)] = r
	}
	for _, key := range sorted(last) {
		if r := last[key]; r.Value != nil || w.r.IntN(2) == 0 {
			out = append(out, r)
		}
	}
	w.r.Shuffle(len(out), func(i, j int) { out[i], out[j] = out[j], out[i] })
	return out
}

// restart loads the group anew, and checks that nothing else comes out of it.
func (w *world) restart() string {
	old := w.group
	w.group = New("g", Consumer)
	for _, r := range w.compacted() {
		if k, _ := ReadKey(r.Key); w.plant != "loads no states" || k.subject != aboutState {
			w.group.Apply(k, r.Value)
		}
	}
	if a, b := old.dump(&w.topics), w.group.dump(&w.topics); a != b {
		return "was\n" + a + "and is, loaded anew,\n" + b
	}
	w.group.Settle(w.env())
	return ""
}

func (g *Group) dump(t Topics) string {
	var b strings.Builder
	fmt.Fprintln(&b, g.epoch, g.hash, g.targetEpoch, g.State())
	for _, m := range g.Members() {
		all := *m
		all.Classic = nil
		fmt.Fprintf(&b, "%+v %+v target %v names %v\n", all, m.Classic, g.targets[m.ID], g.Names(m))
	}
	fmt.Fprintln(&b, g.patterns)
	return b.String()
}

// agent is a client: a member by either protocol that does as it is told.
type agent struct {
	w        *world
	id       string
	instance *string
	classic  bool
	eager    bool // gives up everything before it joins
	topics   []string
	epoch    int32
	owned    assign.Set // that it reads
	asked    bool       // it has joined, and not asked for its assignment yet
	full     bool       // it sends everything
	gone     bool
	paused   core.Time
}

func (w *world) newAgent(classic bool) *agent {
	w.made++
	a := &agent{w: w, id: fmt.Sprint("m", w.made), classic: classic, eager: w.r.IntN(2) == 0, topics: []string{"a", "b"}}
	if w.r.IntN(3) == 0 {
		a.topics = a.topics[w.r.IntN(2):][:1]
	}
	w.agents = append(w.agents, a)
	return a
}

// heartbeat makes one step of a member of the consumer protocol; lost: it does not hear the answer.
func (a *agent) heartbeat(lost bool) {
	q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	q.Version, q.Group, q.MemberID, q.MemberEpoch, q.InstanceID = 1, "g", a.id, a.epoch, a.instance
	q.RebalanceTimeoutMillis = -1
	if a.epoch == 0 || a.full {
		q.RebalanceTimeoutMillis, q.SubscribedTopicNames = 60000, a.topics
	}
	if q.Topics = requested(a.owned); a.w.plant == "believes that everything is given up at once" {
		q.Topics = requested(nil)
	}
	ask := func() *kmsg.ConsumerGroupHeartbeatResponse {
		ch := a.w.group.Begin(a.w.env())
		r := ch.Heartbeat(q, Client{ID: "client", Host: "/h"})
		a.w.commit(ch)
		return r
	}
	r := ask()
	a.w.say("%s epoch %d owns %v: code %d epoch %d %v lost %v", a.id, a.epoch, a.owned, r.ErrorCode, r.MemberEpoch, r.Assignment, lost)
	if lost {
		a.full = true
		if a.epoch != 0 { // the request may also arrive later, or once more
			a.w.stale = append(a.w.stale, func() { ask() })
		}
		return
	}
	a.full = false
	switch r.ErrorCode {
	case errcode.None:
		a.epoch = r.MemberEpoch
		if r.Assignment != nil {
			var parts []assign.TopicPartitions
			for _, t := range r.Assignment.Topics {
				parts = append(parts, assign.TopicPartitions{Topic: t.TopicID, Partitions: t.Partitions})
			}
			a.owned = assign.SetOf(parts)
		}
	case errcode.FencedMemberEpoch, errcode.UnknownMemberID, errcode.GroupMaxSizeReached, errcode.UnreleasedInstanceID:
		a.epoch, a.owned = 0, nil
	default:
		panic(fmt.Sprint("a client would stop: ", r.ErrorCode, *r.ErrorMessage))
	}
}

func requested(s assign.Set) []kmsg.ConsumerGroupHeartbeatRequestTopic {
	out := []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for _, t := range s {
		out = append(out, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.Topic, Partitions: t.Partitions})
	}
	return out
}

// classicStep makes one step of a member of the classic protocol.
func (a *agent) classicStep(lost bool) {
	w := a.w
	ch := w.group.Begin(w.env())
	switch {
	case a.epoch == 0:
		if a.eager {
			a.owned = nil
		}
		q := kmsg.NewPtrJoinGroupRequest()
		q.Version, q.Group, q.MemberID, q.SessionTimeoutMillis, q.RebalanceTimeoutMillis = 9, "g", a.id, 45000, 60000
		q.ProtocolType, q.Protocols = "consumer", []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: a.metadata()}}
		r := ch.Join(q, Client{ID: "classic", Host: "/h"})
		w.commit(ch)
		w.say("%s joins with %v: code %d generation %d lost %v", a.id, a.owned, r.ErrorCode, r.Generation, lost)
		if !lost && r.ErrorCode == errcode.None {
			a.epoch, a.asked = r.Generation, true
		} else if !lost {
			a.owned = nil
		}
	case a.asked:
		q := kmsg.NewPtrSyncGroupRequest()
		q.Version, q.Group, q.MemberID, q.Generation = 5, "g", a.id, a.epoch
		a.heard(ch.Sync(q), lost)
	default:
		q := kmsg.NewPtrHeartbeatRequest()
		q.Version, q.Group, q.MemberID, q.Generation = 4, "g", a.id, a.epoch
		r := ch.Beat(q)
		w.say("%s beats in %d with %v: code %d lost %v", a.id, a.epoch, a.owned, r.ErrorCode, lost)
		switch {
		case lost || r.ErrorCode == errcode.None:
		case r.ErrorCode == errcode.RebalanceInProgress:
			a.epoch = 0
		default:
			a.epoch, a.owned = 0, nil
		}
	}
}

func (a *agent) heard(r *kmsg.SyncGroupResponse, lost bool) {
	a.w.say("%s syncs in %d: code %d lost %v", a.id, a.epoch, r.ErrorCode, lost)
	switch {
	case lost:
	case r.ErrorCode == errcode.None:
		var has kmsg.ConsumerMemberAssignment
		if err := has.ReadFrom(r.MemberAssignment); err != nil {
			panic(err)
		}
		var parts []assign.TopicPartitions
		for _, t := range has.Topics {
			parts = append(parts, assign.TopicPartitions{Topic: a.w.topics.topics[t.Topic].ID, Partitions: t.Partitions})
		}
		now := assign.SetOf(parts)
		a.asked = false
		if gave := a.owned.Without(now); len(gave) > 0 {
			a.epoch = 0 // it tells at once that it gave them up
		}
		a.owned = now
	case r.ErrorCode == errcode.RebalanceInProgress:
		a.epoch, a.asked = 0, false
	default:
		a.epoch, a.asked, a.owned = 0, false, nil
	}
}

func (a *agent) metadata() []byte {
	said := kmsg.NewConsumerMemberMetadata()
	said.Version, said.Topics = 3, a.topics
	for _, t := range a.owned {
		if name, ok := a.w.topics.Name(t.Topic); ok {
			said.OwnedPartitions = append(said.OwnedPartitions, kmsg.ConsumerMemberMetadataOwnedPartition{Topic: name, Partitions: t.Partitions})
		}
	}
	return said.AppendTo(nil)
}

func (a *agent) step(lost bool) {
	if a.gone || a.paused > a.w.now {
		return
	}
	if a.classic {
		a.classicStep(lost)
	} else {
		a.heartbeat(lost)
	}
}

// leave ends the client; static members may come back as another one.
func (a *agent) leave() {
	a.gone = true
	ch := a.w.group.Begin(a.w.env())
	if ch.Group().Member(a.id) == nil {
		return
	}
	switch {
	case a.instance != nil:
		q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		q.Version, q.Group, q.MemberID, q.MemberEpoch, q.InstanceID = 1, "g", a.id, Away, a.instance
		ch.Heartbeat(q, Client{})
	default:
		ch.Remove(a.id)
	}
	a.w.say("%s leaves", a.id)
	a.w.commit(ch)
}

// wrong says what is wrong with the group as its clients see it.
func (w *world) wrong() string {
	type place struct {
		topic     [16]byte
		partition int32
	}
	owner := map[place]string{}
	for _, a := range w.agents {
		if m := w.group.Member(a.id); m == nil || a.gone {
			continue // nobody commits for it any more
		}
		for _, t := range a.owned {
			for _, p := range t.Partitions {
				at := place{t.Topic, p}
				if other, taken := owner[at]; taken {
					return fmt.Sprintf("%s and %s read %v", other, a.id, at)
				}
				owner[at] = a.id
			}
		}
	}
	return ""
}

// settled says what is missing once all clients had time: every partition that one of them wants is read by one.
func (w *world) settled() string {
	if s := w.group.State(); s != "Stable" && s != "Empty" {
		return "the group is " + s
	}
	for name, t := range w.topics.topics {
		for p := range t.Partitions {
			wanted, read := false, false
			for _, a := range w.agents {
				if !a.gone && w.group.Member(a.id) != nil {
					wanted = wanted || slices.Contains(a.topics, name)
					read = read || a.owned.Has(t.ID, p)
				}
			}
			if wanted && !read {
				return fmt.Sprintf("nobody reads %s %d", name, p)
			}
		}
	}
	return ""
}
