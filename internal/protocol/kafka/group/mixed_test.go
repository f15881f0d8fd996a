package group

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/statemachine"
	"trine/internal/front/statemachine/machinetest"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group/assign"
	"trine/internal/protocol/kafka/group/consumer"
)

// mixed is a group whose members change from the classic to the consumer protocol and back.
type mixed struct {
	*machinetest.World
	fail  func(format string, args ...any)
	peers []*peer
	told  int32 // the newest epoch of a consumer group
}

const mixedPartitions = 6

// oneTopic is the catalog of a mixed group.
type oneTopic struct{}

func (oneTopic) Topic(name string) (assign.Topic, bool) {
	return assign.Topic{ID: [16]byte{1}, Partitions: mixedPartitions}, name == "t"
}
func (oneTopic) Name(id [16]byte) (string, bool) { return "t", id == [16]byte{1} }
func (oneTopic) Version() uint64                 { return 1 }

// peer is a member that dies and comes back, perhaps with the other protocol.
type peer struct {
	w      *mixed
	name   string
	modern bool
	run    int
	asks   int
	waits  bool
	beaten core.Time
	id     string
	epoch  int32 // or generation; 0: it must join
	synced bool
	leads  []string // whom it must assign partitions to
	owned  []int32
}

func mix(fail func(string, ...any), seed uint64, bug string) {
	w := &mixed{fail: fail}
	w.World = machinetest.New(seed, machinetest.Config{Fail: fail, Bug: bug, Digest: mixedDigest, New: func() statemachine.Machine {
		return New(Config{SessionMsMin: 1000, Topics: oneTopic{}, Consumers: consumer.Settings{SessionMs: 5000, HeartbeatMs: 300}})
	}})
	for i := range 4 {
		p := &peer{w: w, name: fmt.Sprint("p", i)}
		w.peers = append(w.peers, p)
		p.begin(w.Rand.IntN(2) == 0)
	}
	for range 900 {
		w.step()
	}
	w.Calm = true
	for _, modern := range []bool{w.Rand.IntN(2) == 0, true, false} { // all are upgraded, and all go back
		for _, p := range w.peers {
			if p.modern != modern {
				p.begin(modern)
			}
		}
		for tries := 0; ; tries++ {
			for range 1500 {
				w.step()
			}
			why := w.unsettled(modern)
			if why == "" {
				break
			}
			if tries == 8 {
				fail("after a calm time: %s", why)
			}
		}
	}
}

// mixedDigest is what records say of groups.
func mixedDigest(m statemachine.Machine) string {
	out := digest(m)
	c := m.(*Coordinator)
	for _, name := range c.names() {
		if s := c.groups[name].modern; s != nil {
			group, target := s.Epoch()
			out += fmt.Sprintln(name, group, target, s.State())
			for _, m := range s.Members() {
				out += fmt.Sprintln(m.ID, m.Epoch, m.State, m.Assigned, m.Revoking, s.Target(m.ID))
			}
		}
	}
	return out
}

func (w *mixed) step() {
	if w.Rand.IntN(100) < 45 {
		w.peers[w.Rand.IntN(len(w.peers))].act()
	} else {
		w.Step()
	}
	if s := w.Machine().(*Coordinator).get("g").consumers(); s != nil {
		if epoch, _ := s.Epoch(); epoch < w.told {
			w.fail("a member was told of epoch %d, and the group is at %d", w.told, epoch)
		}
	}
	owner := map[int32]string{}
	for _, p := range w.peers {
		if !w.knows(p.id) {
			continue // it lost its session, and will be told
		}
		for _, i := range p.owned {
			if other := owner[i]; other != "" {
				w.fail("%s and %s read partition %d", other, p.name, i)
			}
			owner[i] = p.name
		}
	}
}

func (w *mixed) knows(id string) bool {
	g := w.Machine().(*Coordinator).get("g")
	return g != nil && (g.find(id) != nil || g.modern != nil && g.modern.Member(id) != nil)
}

func (w *mixed) unsettled(modern bool) string {
	g := w.Machine().(*Coordinator).get("g")
	if g == nil {
		return "there is no group"
	}
	kind, _, state := g.shown()
	read := 0
	for _, p := range w.peers {
		read += len(p.owned)
	}
	if kind != map[bool]string{true: "consumer", false: "classic"}[modern] || state != "Stable" || read != mixedPartitions {
		return fmt.Sprintf("the group is %s and %s, and its members read %d of %d partitions", kind, state, read, mixedPartitions)
	}
	return ""
}

// begin begins a new run.
func (p *peer) begin(modern bool) {
	p.run++
	p.modern = modern
	p.reset()
}

func (p *peer) reset() {
	p.id, p.epoch, p.synced, p.waits, p.leads, p.owned = "", 0, false, false, nil, nil
	if p.modern {
		p.id = fmt.Sprint(p.name, "-", p.run)
	}
}

func (p *peer) ask(q kmsg.Request, then func(kmsg.Response)) {
	p.asks++
	run := p.run
	p.waits, p.beaten = true, p.w.Now.Mono
	p.w.Ask(Request{Request: q, Client: p.name, Host: "/h", Random: fmt.Sprint(p.run, "x", p.asks)}.Event("g"), func(a any, ok bool) {
		if p.run == run {
			if p.waits = false; ok {
				then(a.(kmsg.Response))
			}
		}
	})
}

func (p *peer) act() {
	switch x := p.w.Rand.IntN(200); {
	case !p.w.Calm && x == 0:
		p.begin(p.w.Rand.IntN(2) == 0)
	case p.waits:
	case p.modern && (p.epoch == 0 || p.w.Now.Mono-p.beaten > 300*core.Millisecond):
		p.heartbeat()
	case p.modern:
	case p.epoch == 0:
		p.join()
	case !p.synced:
		p.sync()
	case p.w.Now.Mono-p.beaten > 300*core.Millisecond:
		q := kmsg.NewPtrHeartbeatRequest()
		q.Group, q.MemberID, q.Generation = "g", p.id, p.epoch
		p.ask(q, func(a kmsg.Response) { p.failed(a.(*kmsg.HeartbeatResponse).ErrorCode) })
	}
}

func (p *peer) heartbeat() {
	q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	q.Version, q.Group, q.MemberID, q.MemberEpoch = 1, "g", p.id, p.epoch
	q.RebalanceTimeoutMillis, q.SubscribedTopicNames = 8000, []string{"t"}
	if q.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}; len(p.owned) > 0 {
		q.Topics = append(q.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: [16]byte{1}, Partitions: p.owned})
	}
	p.ask(q, func(a kmsg.Response) {
		r := a.(*kmsg.ConsumerGroupHeartbeatResponse)
		switch r.ErrorCode {
		case errcode.None:
			p.w.told = max(p.w.told, r.MemberEpoch)
			if p.epoch = r.MemberEpoch; r.Assignment != nil {
				p.owned = nil
				for _, t := range r.Assignment.Topics {
					p.owned = t.Partitions
				}
			}
		case errcode.UnknownMemberID, errcode.FencedMemberEpoch, errcode.GroupIDNotFound: // Kafka, too, tells the last when its group became classic without it
			p.reset()
		default:
			p.w.fail("a client would end: %d %s", r.ErrorCode, *r.ErrorMessage)
		}
	})
}

func (p *peer) failed(code int16) bool {
	switch code {
	case errcode.None:
		return false
	case errcode.RebalanceInProgress:
		p.epoch, p.synced = 0, false
	default:
		p.reset()
	}
	return true
}

func (p *peer) join() {
	p.owned = nil // as the range assignor's clients do
	said := kmsg.NewConsumerMemberMetadata()
	said.Version, said.Topics = 1, []string{"t"}
	q := kmsg.NewPtrJoinGroupRequest()
	q.SetVersion(9)
	q.Group, q.MemberID, q.ProtocolType, q.SessionTimeoutMillis, q.RebalanceTimeoutMillis = "g", p.id, protocolConsumer, 5000, 8000
	q.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: said.AppendTo(nil)}}
	p.ask(q, func(a kmsg.Response) {
		r := a.(*kmsg.JoinGroupResponse)
		if r.ErrorCode == errcode.MemberIDRequired {
			p.id = r.MemberID
			return
		}
		if p.failed(r.ErrorCode) {
			return
		}
		p.id, p.epoch, p.leads = r.MemberID, r.Generation, nil
		for _, m := range r.Members {
			p.leads = append(p.leads, m.MemberID)
		}
	})
}

func (p *peer) sync() {
	q := kmsg.NewPtrSyncGroupRequest()
	q.SetVersion(5)
	q.Group, q.MemberID, q.Generation = "g", p.id, p.epoch
	q.ProtocolType, q.Protocol = kmsg.StringPtr(protocolConsumer), kmsg.StringPtr("range")
	for i, id := range p.leads {
		has := kmsg.NewConsumerMemberAssignment()
		t := kmsg.ConsumerMemberAssignmentTopic{Topic: "t"}
		for n := int32(i); n < mixedPartitions; n += int32(len(p.leads)) {
			t.Partitions = append(t.Partitions, n)
		}
		has.Topics = append(has.Topics, t)
		q.GroupAssignment = append(q.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: id, MemberAssignment: has.AppendTo(nil)})
	}
	p.ask(q, func(a kmsg.Response) {
		r := a.(*kmsg.SyncGroupResponse)
		if p.failed(r.ErrorCode) {
			return
		}
		var has kmsg.ConsumerMemberAssignment
		if err := has.ReadFrom(r.MemberAssignment); err != nil {
			p.w.fail("%s is told %q", p.name, r.MemberAssignment)
		}
		for _, t := range has.Topics {
			p.owned = t.Partitions
		}
		p.synced = true
	})
}

func TestMembersChangeTheirProtocolWhileTheGroupLives(t *testing.T) {
	for seed := range uint64(60) {
		mix(func(f string, args ...any) { t.Fatalf("seed %d: "+f, append([]any{seed}, args...)...) }, seed, "")
	}
	if missed := machinetest.Catches(60, slices.Clone(machinetest.Bugs), func(seed uint64, bug string, fail func(string, ...any)) {
		mix(fail, seed, bug)
	}); len(missed) > 0 {
		t.Errorf("nobody notices that %v", missed)
	}
}
