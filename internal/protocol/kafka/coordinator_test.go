package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/topics"
)

// joined makes a group of one member that has not been assigned anything yet.
func joined(p *peer) *kmsg.SyncGroupRequest {
	p.t.Helper()
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorKey = "g"
	ask[*kmsg.FindCoordinatorResponse](p, find, 3)
	q := kmsg.NewPtrJoinGroupRequest()
	q.Group, q.ProtocolType, q.SessionTimeoutMillis, q.RebalanceTimeoutMillis = "g", "consumer",
		10_000, 10_000
	jp := kmsg.NewJoinGroupRequestProtocol()
	jp.Name = "range"
	q.Protocols = append(q.Protocols, jp)
	r := ask[*kmsg.JoinGroupResponse](p, q, 3)
	if r.ErrorCode != 0 {
		p.t.Fatal(r.ErrorCode)
	}
	s := kmsg.NewPtrSyncGroupRequest()
	s.Group, s.MemberID, s.Generation = "g", r.MemberID, r.Generation
	a := kmsg.NewSyncGroupRequestGroupAssignment()
	a.MemberID, a.MemberAssignment = r.MemberID, []byte("all")
	s.GroupAssignment = append(s.GroupAssignment, a)
	return s
}

// offsetsStream is the stream on which the group g falls.
func (p *peer) offsetsStream() *core.Stream {
	t := p.f.topics.Get(topics.ConsumerOffsets)
	return t.Partition(group.Partition("g", len(t.Partitions))).Stream.Load()
}

// nextEpoch makes the same node lead the stream in the epoch after this.
func (p *peer) nextEpoch(name string) {
	done := make(chan error)
	p.b.Cluster().Put([]core.Change{{Stream: name, Alter: &core.Alteration{At: []core.NodeID{1}}}}, func(_ core.Revision, err error) {
		done <- err
	})
	if err := <-done; err != nil {
		p.t.Fatal(err)
	}
}

func TestAGroupSurvivesThatItsStreamWakes(t *testing.T) {
	p := newPeer(t, Config{})
	s := joined(p)
	p.nextEpoch(p.offsetsStream().Name)
	if r := ask[*kmsg.SyncGroupResponse](p, s, 3); r.ErrorCode != 0 ||
		string(r.MemberAssignment) != "all" {
		t.Fatal(r.ErrorCode)
	}
}

func TestAWriteIsSentAgainUntilSomebodyLeads(t *testing.T) {
	p := newPeer(t, Config{})
	s := joined(p)
	name, tries := p.offsetsStream().Name, 0
	p.b.Fail(func(verb, n string) error {
		if verb != "append" || n != name {
			return nil
		}
		if tries++; tries < 4 {
			return &core.Error{Op: "append", Name: n, Kind: core.NoLeader}
		}
		return nil
	})
	if r := ask[*kmsg.SyncGroupResponse](p, s, 3); r.ErrorCode != 0 || tries != 4 {
		t.Fatal(r.ErrorCode, tries)
	}
}

func TestACoordinatorThatMissedAnEpochBeginsAnew(t *testing.T) {
	p := newPeer(t, Config{})
	s := joined(p)
	old := *p.offsetsStream()
	old.Epoch += 2
	p.f.topics.ApplyStream(&old, false)
	p.f.topics.ApplyStream(p.offsetsStream(), false)
	if r := ask[*kmsg.SyncGroupResponse](p, s, 3); r.ErrorCode == 0 {
		t.Fatal("the group went on")
	}
}

func TestWhoWaitsIsToldThatAnotherCoordinates(t *testing.T) {
	p := newPeer(t, Config{})
	s := joined(p)
	name := p.offsetsStream().Name
	p.b.Fail(func(verb, n string) error {
		if verb == "append" && n == name {
			return &core.Error{Op: "append", Name: n, Kind: core.NoLeader}
		}
		return nil
	})
	p.corr++
	if err := p.feed(frame(s, 3, p.corr)); err != nil {
		t.Fatal(err)
	}
	time.Sleep(50 * time.Millisecond)
	elsewhere := *p.offsetsStream()
	elsewhere.Leader, elsewhere.Epoch = 2, elsewhere.Epoch+1
	p.f.topics.ApplyStream(&elsewhere, false)
	if r := decode[*kmsg.SyncGroupResponse](t, s, p.corr, p.next()); r.ErrorCode != errcode.NotCoordinator {
		t.Fatal(r.ErrorCode)
	}
	h := kmsg.NewPtrHeartbeatRequest()
	h.Group, h.MemberID, h.Generation = "g", s.MemberID, 1
	if r := ask[*kmsg.HeartbeatResponse](p, h, 3); r.ErrorCode != errcode.NotCoordinator {
		t.Fatal(r.ErrorCode)
	}
}

func TestCommittedOffsetsAreReadFromTheStream(t *testing.T) {
	p := newPeer(t, Config{})
	p.make("t", 1, nil)
	s := joined(p)
	if r := ask[*kmsg.SyncGroupResponse](p, s, 3); r.ErrorCode != 0 {
		t.Fatal(r.ErrorCode)
	}
	for i := range 200 {
		q := kmsg.NewPtrOffsetCommitRequest()
		q.Group, q.MemberID, q.Generation = "g", s.MemberID, s.Generation
		for _, topic := range []string{"t", "unknown"} {
			rt := kmsg.NewOffsetCommitRequestTopic()
			rt.Topic = topic
			rp := kmsg.NewOffsetCommitRequestTopicPartition()
			rp.Offset = int64(i)
			rt.Partitions = append(rt.Partitions, rp)
			q.Topics = append(q.Topics, rt)
		}
		r := ask[*kmsg.OffsetCommitResponse](p, q, 7)
		if r.Topics[0].Partitions[0].ErrorCode != 0 ||
			r.Topics[1].Partitions[0].ErrorCode != errcode.UnknownTopicOrPartition {
			t.Fatal(r)
		}
	}
	// Another node has led meanwhile: all is read again.
	elsewhere := *p.offsetsStream()
	elsewhere.Leader = 2
	here := *p.offsetsStream()
	p.f.topics.ApplyStream(&elsewhere, false)
	p.f.topics.ApplyStream(&here, false)
	q := kmsg.NewPtrOffsetFetchRequest()
	q.Group = "g"
	r := ask[*kmsg.OffsetFetchResponse](p, q, 7)
	if len(r.Topics) != 1 || r.Topics[0].Partitions[0].Offset != 199 {
		t.Fatal(r)
	}
	h := kmsg.NewPtrHeartbeatRequest()
	h.Group, h.MemberID, h.Generation = "g", s.MemberID, s.Generation
	if r := ask[*kmsg.HeartbeatResponse](p, h, 3); r.ErrorCode != 0 {
		t.Fatal(r.ErrorCode)
	}
}

// TestAGroupIsLoadedAgainWhereAWritesOutcomeIsUnknown: the client is told to try again, and nothing that was
// committed before is lost.
func TestAGroupIsLoadedAgainWhereAWritesOutcomeIsUnknown(t *testing.T) {
	p := newPeer(t, Config{})
	p.make("t", 1, nil)
	s := joined(p)
	if r := ask[*kmsg.SyncGroupResponse](p, s, 3); r.ErrorCode != 0 {
		t.Fatal(r.ErrorCode)
	}
	commit := func(at int64) int16 {
		q := kmsg.NewPtrOffsetCommitRequest()
		q.Group, q.MemberID, q.Generation = "g", s.MemberID, s.Generation
		rt, rp := kmsg.NewOffsetCommitRequestTopic(), kmsg.NewOffsetCommitRequestTopicPartition()
		rt.Topic, rp.Offset = "t", at
		rt.Partitions = append(rt.Partitions, rp)
		q.Topics = append(q.Topics, rt)
		return ask[*kmsg.OffsetCommitResponse](p, q, 7).Topics[0].Partitions[0].ErrorCode
	}
	if code := commit(5); code != 0 {
		t.Fatal(code)
	}
	name, tries := p.offsetsStream().Name, 0
	p.b.Fail(func(verb, n string) error {
		if verb == "append" && n == name {
			if tries++; tries == 1 {
				return &core.Error{Op: "append", Name: n, Kind: core.Unknown}
			}
		}
		return nil
	})
	if code := commit(6); code != errcode.CoordinatorNotAvailable {
		t.Fatal(code)
	}
	if code := commit(7); code != 0 || tries != 3 { // the barrier is one
		t.Fatal(code, tries)
	}
	q := kmsg.NewPtrOffsetFetchRequest()
	q.Group = "g"
	if r := ask[*kmsg.OffsetFetchResponse](p, q, 7); len(r.Topics) != 1 || r.Topics[0].Partitions[0].Offset != 7 {
		t.Fatal(r)
	}
}
