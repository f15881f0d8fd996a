package group

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
)

// worker is a member that does as Kafka's clients do. It dies, comes back, leaves, and
// asks again where an answer takes long.
type worker struct {
	w          *world
	name       string
	instance   *string
	run        int
	asks       int
	gone       bool
	waits      bool
	waitsSince core.Time
	id         string
	generation int32 // 0: it must join
	leads      bool
	all        []string // the leader's: who has joined
	synced     bool
	share      []int
	at         map[int]int64 // where it reads, of what it has asked
	beaten     core.Time
}

func (m *worker) ask(q kmsg.Request, then func(kmsg.Response)) {
	w := m.w
	m.asks++
	run := m.run
	m.waits, m.waitsSince = true, w.Now.Mono
	w.Ask(Request{Request: q, Client: m.name, Host: "/h", Random: fmt.Sprint(m.asks)}.Event("g"), func(a any, ok bool) {
		if m.run != run {
			return
		}
		m.waits = false
		if ok {
			then(a.(kmsg.Response))
		}
	})
}

// begin makes it join again; anew: as somebody else.
func (m *worker) begin(anew bool) {
	m.run++
	m.generation, m.synced, m.leads, m.share, m.waits = 0, false, false, nil, false
	if anew {
		m.id = ""
	}
}

// failed does what clients do at an error.
func (m *worker) failed(code int16) bool {
	switch code {
	case errcode.None:
		return false
	case errcode.UnknownMemberID, errcode.FencedInstanceID, errcode.IllegalGeneration:
		m.begin(true)
	case errcode.RebalanceInProgress:
		m.begin(false)
	}
	return true
}

func (m *worker) act() {
	w := m.w
	if m.gone {
		return
	}
	x := w.Rand.IntN(100)
	switch {
	case !w.Calm && x < 1:
		m.begin(true) // it died
	case !w.Calm && x < 2 && m.id != "" && m.instance == nil:
		m.leave()
	case m.waits:
		if m.generation != 0 && !m.synced && w.Now.Mono-m.waitsSince > 100*core.Millisecond {
			m.sync() // the answer takes long: once more
		}
	case m.generation == 0:
		m.join()
	case !m.synced:
		m.sync()
	case len(m.at) < len(m.share):
		m.fetch()
	case w.Now.Mono-m.beaten > 300*core.Millisecond:
		m.beat()
	case len(m.share) > 0:
		m.work(m.share[w.Rand.IntN(len(m.share))])
	}
}

func (m *worker) join() {
	q := kmsg.NewPtrJoinGroupRequest()
	q.SetVersion(9)
	q.Group, q.MemberID, q.InstanceID, q.ProtocolType = "g", m.id, m.instance, protocolConsumer
	q.SessionTimeoutMillis, q.RebalanceTimeoutMillis = 5000, 8000
	p := kmsg.NewJoinGroupRequestProtocol()
	p.Name = "range"
	q.Protocols = append(q.Protocols, p)
	m.ask(q, func(a kmsg.Response) {
		r := a.(*kmsg.JoinGroupResponse)
		if r.ErrorCode == errcode.MemberIDRequired {
			m.id = r.MemberID
			return
		}
		if m.failed(r.ErrorCode) {
			return
		}
		m.id, m.generation, m.leads = r.MemberID, r.Generation, r.LeaderID == r.MemberID
		m.beaten, m.all = m.w.Now.Mono, nil
		for _, o := range r.Members {
			m.all = append(m.all, o.MemberID)
		}
		m.leads = m.leads && !r.SkipAssignment
	})
}

// sync asks for the share; the leader gives each its own, under a name of its own.
func (m *worker) sync() {
	q := kmsg.NewPtrSyncGroupRequest()
	q.Group, q.MemberID, q.InstanceID, q.Generation = "g", m.id, m.instance, m.generation
	if m.leads {
		shares := make([]string, len(m.all))
		for p := range worldPlaces {
			shares[p%len(m.all)] += fmt.Sprint(" ", p)
		}
		for i, id := range m.all {
			a := kmsg.NewSyncGroupRequestGroupAssignment()
			a.MemberID, a.MemberAssignment = id, fmt.Appendf(nil, "%d%s", m.asks, shares[i])
			q.GroupAssignment = append(q.GroupAssignment, a)
		}
	}
	m.ask(q, func(a kmsg.Response) {
		r, w := a.(*kmsg.SyncGroupResponse), m.w
		if m.failed(r.ErrorCode) {
			return
		}
		f := strings.Fields(string(r.MemberAssignment))
		if len(f) == 0 {
			w.fail("%s has no share in generation %d", m.name, m.generation)
			return
		}
		if was := w.tags[m.generation]; was != "" && was != f[0] {
			w.fail("generation %d is assigned twice", m.generation)
		}
		w.tags[m.generation], w.newest = f[0], max(w.newest, m.generation)
		m.synced, m.share, m.at = true, nil, map[int]int64{}
		for _, p := range f[1:] {
			m.share = append(m.share, int(p[0]-'0'))
		}
	})
}

func (m *worker) beat() {
	m.beaten = m.w.Now.Mono
	q := kmsg.NewPtrHeartbeatRequest()
	q.Group, q.MemberID, q.InstanceID, q.Generation = "g", m.id, m.instance, m.generation
	m.ask(q, func(a kmsg.Response) { m.failed(a.(*kmsg.HeartbeatResponse).ErrorCode) })
}

func (m *worker) leave() {
	q := kmsg.NewPtrLeaveGroupRequest()
	q.SetVersion(5)
	q.Group = "g"
	one := kmsg.NewLeaveGroupRequestMember()
	one.MemberID = m.id
	q.Members = append(q.Members, one)
	m.begin(true)
	m.ask(q, func(kmsg.Response) {})
}

// fetch asks where to go on, and checks that this is what was committed.
func (m *worker) fetch() {
	q := kmsg.NewPtrOffsetFetchRequest()
	q.SetVersion(8)
	g, t := kmsg.NewOffsetFetchRequestGroup(), kmsg.NewOffsetFetchRequestGroupTopic()
	g.Group, t.Topic = "g", "t"
	for _, p := range m.share {
		t.Partitions = append(t.Partitions, int32(p))
	}
	g.Topics = append(g.Topics, t)
	q.Groups = append(q.Groups, g)
	m.ask(q, func(a kmsg.Response) {
		r := a.(*kmsg.OffsetFetchResponse)
		if len(r.Groups) == 0 || r.Groups[0].ErrorCode != errcode.None {
			return
		}
		for _, p := range r.Groups[0].Topics[0].Partitions {
			h := &m.w.places[p.Partition]
			known := p.Offset == h.acked
			for _, o := range h.maybe {
				known = known || p.Offset == o
			}
			if !known {
				m.w.fail("partition %d: %d was committed, or one of %v; it is %d now", p.Partition, h.acked,
					h.maybe, p.Offset)
			}
			m.at[int(p.Partition)] = max(p.Offset, 0)
		}
	})
}

// work handles some records of a partition and commits that.
func (m *worker) work(p int) {
	w, h := m.w, &m.w.places[p]
	if m.at[p] > h.handled {
		w.fail("partition %d: %s goes on at %d, and %d were handled", p, m.name, m.at[p], h.handled)
	}
	m.at[p] += int64(1 + w.Rand.IntN(9))
	h.handled = max(h.handled, m.at[p])
	at := m.at[p]
	q := kmsg.NewPtrOffsetCommitRequest()
	q.SetVersion(8)
	q.Group, q.MemberID, q.InstanceID, q.Generation = "g", m.id, m.instance, m.generation
	t, one := kmsg.NewOffsetCommitRequestTopic(), kmsg.NewOffsetCommitRequestTopicPartition()
	t.Topic, one.Partition, one.Offset = "t", int32(p), at
	t.Partitions = append(t.Partitions, one)
	q.Topics = append(q.Topics, t)
	h.maybe = append(h.maybe, at)
	generation, newest := m.generation, w.newest
	m.ask(q, func(a kmsg.Response) {
		code := a.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
		if m.failed(code) {
			return
		}
		if generation < newest {
			w.fail("%s commits in generation %d, and there is %d", m.name, generation, newest)
		}
		h.acked, h.maybe = at, nil
	})
}
