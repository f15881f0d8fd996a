package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/errcode"
)

// story is a coordinator whose records lie in a log, and what members were told.
type story struct {
	r       *statemachine.Runner
	log     logged
	pending []*statemachine.Batch
	wakeAt  core.Time
	now     core.Now
	id      uint64
	asked   map[uint64]string
	ids     map[string]string // members' ids by the names that the story gives them
	hold    bool              // writes do not end by themselves
	lines   []string
	cfg     Config
}

// logged is the stream of a partition.
type logged struct {
	batches [][]byte
	next    core.Offset
}

// append commits a batch and returns its base.
func (l *logged) append(b *statemachine.Batch) core.Offset {
	data, base := b.Bytes(), l.next
	record.SetBase(data, base, 1)
	h, err := record.Check(data)
	if err != nil {
		panic(err)
	}
	l.batches, l.next = append(l.batches, data), h.Next()
	return base
}

// load runs a coordinator that knows what the log says.
func (l *logged) load(cfg Config, now core.Now) *statemachine.Runner {
	r := statemachine.NewRunner(New(cfg))
	var coder record.Coder
	defer coder.Close()
	for _, b := range l.batches {
		if err := r.Load(&coder, b, 0, l.next); err != nil {
			panic(err)
		}
	}
	r.Lead(now)
	return r
}

func newStory(cfg Config) *story {
	s := &story{cfg: cfg, now: core.Now{Mono: core.Second, Wall: 1_000_000}, asked: map[uint64]string{},
		ids: map[string]string{}}
	s.r = s.log.load(cfg, s.now)
	return s
}

func (s *story) step(e statemachine.Event) {
	s.r.Take(s.now, e)
	s.drain()
}

// drain prints the replies, and ends the writes.
func (s *story) drain() {
	for {
		t := s.r.Turn()
		s.wakeAt = t.WakeAt
		for _, r := range t.Replies {
			told := "done"
			if a, ok := r.What.(kmsg.Response); ok {
				told = s.show(a)
			}
			s.lines = append(s.lines, s.asked[r.ID]+": "+told)
			delete(s.asked, r.ID)
		}
		s.pending = append(s.pending, t.Batches...)
		if s.hold || len(s.pending) == 0 {
			return
		}
		s.written(nil)
	}
}

// written ends the writes that wait.
func (s *story) written(err error) {
	bs := s.pending
	s.pending = nil
	for _, b := range bs {
		base := core.Offset(-1)
		if err == nil {
			base = s.log.append(b)
		}
		s.r.Appended(s.now, b, base, err)
	}
}

// pass lets time pass, stepping when the coordinator asks for it.
func (s *story) pass(d core.Time) {
	end := s.now.Mono + d
	for s.wakeAt != 0 && s.wakeAt <= end {
		s.at(s.wakeAt)
		s.r.Tick(s.now)
		s.drain()
	}
	s.at(end)
}

func (s *story) at(t core.Time) {
	if t > s.now.Mono {
		s.now.Wall += core.Stamp((t - s.now.Mono) / core.Millisecond)
		s.now.Mono = t
	}
}

// takeOver makes another coordinator of what was written. Who waits is told to look for it.
func (s *story) takeOver() {
	for _, id := range slices.Sorted(maps.Keys(s.asked)) {
		s.lines = append(s.lines, s.asked[id]+": "+code(errcode.NotCoordinator))
	}
	clear(s.asked)
	s.pending = nil
	s.r = s.log.load(s.cfg, s.now)
	s.drain()
}

func code(c int16) string {
	if c == 0 {
		return "ok"
	}
	return kerr.TypedErrorForCode(c).Message
}

func (s *story) name(id string) string {
	for _, n := range slices.Sorted(maps.Keys(s.ids)) {
		if s.ids[n] == id {
			return n
		}
	}
	return id
}

func (s *story) show(r kmsg.Response) string {
	switch r := r.(type) {
	case *kmsg.JoinGroupResponse:
		who := ""
		if r.ErrorCode != 0 {
			return code(r.ErrorCode)
		}
		for _, m := range r.Members {
			who += fmt.Sprintf(" %s=%s", s.name(m.MemberID), m.ProtocolMetadata)
		}
		if r.SkipAssignment {
			who += " (assigned already)"
		}
		return fmt.Sprintf("generation %d, %s, leader %s%s", r.Generation, *r.Protocol,
			s.name(r.LeaderID), who)
	case *kmsg.SyncGroupResponse:
		if r.ErrorCode != 0 {
			return code(r.ErrorCode)
		}
		return fmt.Sprintf("assigned %q", r.MemberAssignment)
	case *kmsg.HeartbeatResponse:
		return code(r.ErrorCode)
	case *kmsg.LeaveGroupResponse:
		out := code(r.ErrorCode)
		for _, m := range r.Members {
			out += ", " + code(m.ErrorCode)
		}
		return out
	case *kmsg.OffsetCommitResponse:
		return code(r.Topics[0].Partitions[0].ErrorCode)
	case *kmsg.TxnOffsetCommitResponse:
		return code(r.Topics[0].Partitions[0].ErrorCode)
	case *kmsg.OffsetFetchResponse:
		out := []string{}
		for _, t := range r.Groups[0].Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode != 0 {
					out = append(out, fmt.Sprintf("%s/%d %s", t.Topic, p.Partition, code(p.ErrorCode)))
					continue
				}
				out = append(out, fmt.Sprintf("%s/%d=%d %q", t.Topic, p.Partition, p.Offset, *p.Metadata))
			}
		}
		return strings.Join(out, ", ")
	case *kmsg.DescribeGroupsResponse:
		g := r.Groups[0]
		out := g.State
		if g.ErrorCode != 0 {
			out += ": " + code(g.ErrorCode)
		}
		for _, m := range g.Members {
			out += fmt.Sprintf(", %s=%q", s.name(m.MemberID), m.MemberAssignment)
		}
		return out
	case *kmsg.ListGroupsResponse:
		out := []string{}
		for _, g := range r.Groups {
			out = append(out, g.Group+" "+g.GroupState)
		}
		return strings.Join(out, ", ")
	case *kmsg.DeleteGroupsResponse:
		return code(r.Groups[0].ErrorCode)
	case *kmsg.OffsetDeleteResponse:
		if r.ErrorCode != 0 {
			return code(r.ErrorCode)
		}
		return code(r.Topics[0].Partitions[0].ErrorCode)
	}
	return fmt.Sprintf("%T", r)
}

// ask sends a request in a member's name.
func (s *story) ask(who string, q kmsg.Request) {
	s.id++
	s.asked[s.id] = who
	e := Request{Request: q, Client: "c", Host: "/h", Random: fmt.Sprint(s.id)}.Event("g")
	e.ID = s.id
	s.step(e)
}

// sendOffset commits an offset in a transaction.
func (s *story) sendOffset(who string, producer int64, generation, partition int32, offset int64) {
	q := kmsg.NewPtrTxnOffsetCommitRequest()
	q.SetVersion(3)
	q.Group, q.ProducerID, q.Generation, q.MemberID = "g", producer, generation, s.ids[who]
	p := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	p.Partition, p.Offset = partition, offset
	q.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{p}}}
	s.ask(who, q)
}

func (s *story) join(who, instance string, version int16, session, rebalance int32,
	protocols []string) {
	q := kmsg.NewPtrJoinGroupRequest()
	q.SetVersion(version)
	q.Group, q.MemberID, q.ProtocolType = "g", s.ids[who], protocolConsumer
	q.SessionTimeoutMillis, q.RebalanceTimeoutMillis = session, rebalance
	if instance != "" {
		q.InstanceID = &instance
	}
	for _, p := range protocols {
		jp := kmsg.NewJoinGroupRequestProtocol()
		name, meta, _ := strings.Cut(p, ":")
		jp.Name, jp.Metadata = name, []byte(meta)
		q.Protocols = append(q.Protocols, jp)
	}
	if q.MemberID == "" {
		prefix := "c"
		if instance != "" {
			prefix = instance
		}
		s.ids[who] = fmt.Sprintf("%s-%d", prefix, s.id+1)
	}
	s.ask(who, q)
}

// TestStories plays what members do, and shows what they are told. Writes to the
// partition end at once unless they are held.
func TestStories(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s := newStory(Config{SessionMsMin: 1000})
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			s.lines = nil
			who := ""
			if len(d.CmdArgs) > 0 && len(d.CmdArgs[0].Vals) == 0 {
				who = d.CmdArgs[0].Key
			}
			str := func(name, def string) string {
				if d.HasArg(name) {
					d.ScanArgs(t, name, &def)
				}
				return def
			}
			num := func(name string, def int) int {
				if d.HasArg(name) {
					d.ScanArgs(t, name, &def)
				}
				return def
			}
			var instance *string
			if i := str("instance", ""); i != "" {
				instance = &i
			}
			switch d.Cmd {
			case "config":
				s = newStory(Config{SessionMsMin: 1000, InitialDelay: core.Time(num("delay",
					0)) * core.Millisecond,
					SizeMax: num("size", 0), RetentionMs: int64(num("retention", 0))})
			case "join":
				if d.HasArg("anew") {
					delete(s.ids, who)
				}
				s.join(who, str("instance", ""), int16(num("version", 9)), int32(num("session", 10_000)),
					int32(num("rebalance", 30_000)), strings.Split(str("protocols", "range"), ","))
			case "sync":
				q := kmsg.NewPtrSyncGroupRequest()
				q.Group, q.Generation, q.MemberID, q.InstanceID = "g", int32(num("generation", 0)),
					s.ids[who], instance
				for _, line := range strings.Fields(d.Input) {
					m, a, _ := strings.Cut(line, "=")
					ga := kmsg.NewSyncGroupRequestGroupAssignment()
					ga.MemberID, ga.MemberAssignment = s.ids[m], []byte(a)
					q.GroupAssignment = append(q.GroupAssignment, ga)
				}
				s.ask(who, q)
			case "beat":
				q := kmsg.NewPtrHeartbeatRequest()
				q.Group, q.Generation, q.MemberID, q.InstanceID = "g", int32(num("generation", 0)),
					s.ids[who], instance
				s.ask(who, q)
			case "leave":
				q := kmsg.NewPtrLeaveGroupRequest()
				q.SetVersion(4)
				q.Group = "g"
				m := kmsg.NewLeaveGroupRequestMember()
				m.MemberID, m.InstanceID = s.ids[who], instance
				q.Members = append(q.Members, m)
				s.ask(who, q)
			case "commit":
				q := kmsg.NewPtrOffsetCommitRequest()
				q.SetVersion(8)
				q.Group, q.MemberID, q.Generation = str("group", "g"), s.ids[who], int32(num("generation", -1))
				rt := kmsg.NewOffsetCommitRequestTopic()
				rt.Topic = str("topic", "t")
				rp := kmsg.NewOffsetCommitRequestTopicPartition()
				rp.Partition, rp.Offset, rp.Metadata = int32(num("partition", 0)), int64(num("offset", 0)),
					kmsg.StringPtr(str("metadata", ""))
				if d.HasArg("long") {
					rp.Metadata = kmsg.StringPtr(strings.Repeat("x", 5000))
				}
				rt.Partitions = append(rt.Partitions, rp)
				q.Topics = append(q.Topics, rt)
				s.ask(who, q)
			case "committed":
				q := kmsg.NewPtrOffsetFetchRequest()
				q.SetVersion(8)
				g := kmsg.NewOffsetFetchRequestGroup()
				g.Group = str("group", "g")
				q.Groups, q.RequireStable = append(q.Groups, g), d.HasArg("stable")
				if q.RequireStable {
					q.Groups[0].Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: []int32{0, 1}}}
				}
				s.ask(who, q)
			case "send-offset":
				s.sendOffset(who, int64(num("producer", 0)), int32(num("generation", -1)), int32(num("partition", 0)),
					int64(num("offset", 0)))
			case "commit-transaction", "abort-transaction":
				q := &Ending{Producer: int64(num("producer", 0)), As: record.Abort}
				if d.Cmd == "commit-transaction" {
					q.As = record.Commit
				}
				s.id++
				s.asked[s.id] = fmt.Sprint("producer ", q.Producer)
				s.step(statemachine.Event{ID: s.id, What: q})
			case "describe":
				q := kmsg.NewPtrDescribeGroupsRequest()
				q.SetVersion(6)
				q.Groups = []string{str("group", "g")}
				s.ask(who, q)
			case "list":
				q := kmsg.NewPtrListGroupsRequest()
				if f := str("state", ""); f != "" {
					q.StatesFilter = []string{f}
				}
				s.ask(who, q)
			case "delete":
				q := kmsg.NewPtrDeleteGroupsRequest()
				q.Groups = []string{str("group", "g")}
				s.ask(who, q)
			case "topic-gone":
				s.step(statemachine.Event{What: TopicGone(str("topic", "t"))})
			case "pass":
				s.pass(core.Time(num("ms", 0)) * core.Millisecond)
			case "hold":
				s.hold = true
			case "written":
				s.hold = false
				var err error
				if d.HasArg("refused") {
					err = core.Fail("append", core.NotLeader, "another node leads")
				}
				s.written(err)
				s.drain()
			case "take-over":
				s.takeOver()
			default:
				d.Fatalf(t, "unknown command %s", d.Cmd)
			}
			if len(s.lines) == 0 {
				return "-"
			}
			return strings.Join(s.lines, "\n")
		})
	})
}
