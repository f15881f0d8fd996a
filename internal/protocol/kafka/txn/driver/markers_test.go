package driver

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/txn"
)

func (n *nodes) mark(d *Desk, version, epoch int16, names string) []txn.Marked {
	q := &txn.Markers{Producer: 7, Epoch: epoch, Commit: true, Version: version, Partitions: partitions(names)}
	return await(n, func(done func([]txn.Marked)) { d.end(q, 4, done) })
}

func TestMarkersReachEveryKindOfPartition(t *testing.T) {
	for _, version := range []int16{0, 2} {
		run(t, fmt.Sprint("version ", version), func(n *nodes) {
			epoch := version / 2
			n.produce("t/0", 7, 0)
			n.produce("u/0", 7, 0)
			n.alter("u/0", core.Alteration{Role: &core.RoleChange{Role: core.RoleFenced}})
			find := n.leader.cfg.Find
			n.leader.cfg.Find = func(p txn.Partition) (*core.Stream, bool) {
				s, exists := find(p)
				if p.Index == 1 { // its leader is not known
					s = new(*s)
					s.Leader = 0
				}
				return s, exists
			}
			n.onAsk(func(*core.Stream, []byte, func([]byte, error)) { n.t.Error("another node was asked") })
			for _, name := range []string{"t/0", "u/0"} {
				n.leader.Began(n.stream(name).ID, 7, 0)
			}
			n.equal(n.mark(n.leader, version, epoch, "deleted/0 groups/0 new/0 t/0 t/1 u/0"), "[{3 -1} {0 9} {6 -1} {0 1} {0 0} {19 -1}]")
			n.equal(n.markers("t/0"), fmt.Sprintf("[commit 7/%d]", epoch))
			n.equal(n.producer("t/0", 7).Coordinator, 4)
			n.equal(n.leader.Writes(n.stream("t/0").ID, 7, 0) || n.leader.Writes(n.stream("u/0").ID, 7, 0), false)
			want := core.TxnAppend{Begin: true, Marker: -1}
			if version == 2 {
				want = core.TxnAppend{Strict: true}
			}
			n.equal(n.groupMarkers, []Marker{{7, epoch, true, 4, want, 0}})
		})
	}
}

// syncing is a node that calls a function to bring its metadata up to date.
type syncing struct {
	front.Core
	cluster syncingCluster
}

type syncingCluster struct {
	front.Cluster
	sync func() error
}

func (s syncing) Cluster() front.Cluster       { return s.cluster }
func (c syncingCluster) Sync(done func(error)) { done(c.sync()) }

func TestMarkerIsOmittedOnlyIfCurrentMetadataLacksThePartition(t *testing.T) {
	run(t, "", func(n *nodes) {
		for _, sync := range []func() error{
			func() error { return errInjected },
			func() error { n.define(core.Definition{Name: "late/0"}); return nil },
		} {
			n.equal(n.mark(n.desk(syncing{n.b, syncingCluster{sync: sync}}), 2, 1, "late/0"), "[{6 -1}]")
		}
		d := n.desk(syncing{n.b, syncingCluster{sync: func() error { panic("metadata was synchronized for a known partition") }}})
		n.equal(n.mark(d, 2, 1, "t/0"), "[{0 0}]")
	})
}

func TestEachLeaderGetsOneRequestForMarkers(t *testing.T) {
	run(t, "", func(n *nodes) {
		for name, node := range map[string]core.NodeID{"a/0": 2, "a/1": 2, "b/0": 3, "c/0": 2} {
			n.define(core.Definition{Name: name, At: []core.NodeID{node}})
		}
		var requests []string
		n.onAsk(func(s *core.Stream, body []byte, done func([]byte, error)) {
			q := kmsg.WriteTxnMarkersRequest{Version: int16(body[3])}
			core.Assert(q.ReadFrom(body[4:]) == nil, "malformed request")
			in, out := q.Markers[0], kmsg.WriteTxnMarkersResponseMarker{}
			text, count := fmt.Sprint("node ", s.Leader, ", version ", in.TransactionVersion, ":"), 0
			for _, topic := range in.Topics {
				text += fmt.Sprint(" ", topic.Topic, topic.Partitions)
				out.Topics = append(out.Topics, kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: topic.Topic})
				for _, p := range topic.Partitions {
					last := &out.Topics[len(out.Topics)-1]
					last.Partitions = append(last.Partitions, kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: p, ErrorCode: int16(p) * 19})
					count++
				}
			}
			if count == 3 { // the other node has an earlier release
				out.UnknownTags.Set(lastMarkerTag, placesToTag([]core.Offset{10, 11, 12}))
			}
			n.mu.Lock()
			requests = append(requests, fmt.Sprint(text, " after ", placesIn(&in.UnknownTags, count)))
			n.mu.Unlock()
			done((&kmsg.WriteTxnMarkersResponse{Version: q.Version, Markers: []kmsg.WriteTxnMarkersResponseMarker{out}}).AppendTo(nil), nil)
		})
		for _, c := range []struct {
			version int16
			want    string
		}{
			{2, "[node 2, version 2: a[0 1] c[0] after [] node 3, version 2: b[0] after []]"},
			{0, "[node 2, version 0: a[0 1] c[0] after [-1 -1 -1] node 3, version 0: b[0] after [-1]]"},
			{0, "[node 2, version 0: a[0 1] c[0] after [10 -1 12] node 3, version 0: b[0] after [-1]]"},
		} {
			requests = nil
			n.equal(n.mark(n.leader, c.version, 1, "a/0 a/1 b/0 c/0"), "[{0 10} {19 11} {0 -1} {0 12}]")
			n.equal(slices.Sorted(slices.Values(requests)), c.want)
		}
		for _, body := range [][]byte{{0xff}, (&kmsg.WriteTxnMarkersResponse{Version: 2}).AppendTo(nil)} {
			n.onAsk(func(_ *core.Stream, _ []byte, done func([]byte, error)) { done(body, nil) })
			n.equal(n.mark(n.leader, 2, 1, "a/0 t/0")[0], "{7 -1}")
		}
	})
}

func TestWriteMarkersAnswersEachProducer(t *testing.T) {
	run(t, "", func(n *nodes) {
		n.produce("t/0", 7, 0)
		n.produce("t/1", 8, 0)
		n.produce("u/0", 9, 0)
		topic := func(name string, partitions ...int32) kmsg.WriteTxnMarkersRequestMarkerTopic {
			return kmsg.WriteTxnMarkersRequestMarkerTopic{Topic: name, Partitions: partitions}
		}
		q := &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{
			{ProducerID: 7, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{topic("t", 0, 2)}}, // from a tool
			{ProducerID: 8, ProducerEpoch: 1, Committed: true, TransactionVersion: 2, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{topic("new", 0), topic("t", 1)}},
			{ProducerID: 9, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{topic("u", 0)}},
		}}
		q.Markers[0].UnknownTags.Set(lastMarkerTag+1, make([]byte, 16))
		q.Markers[2].UnknownTags.Set(lastMarkerTag, placesToTag([]core.Offset{5})) // not the producer's last marker
		text := ""
		for _, m := range await(n, func(done func(*kmsg.WriteTxnMarkersResponse)) { n.leader.WriteMarkers(q, done) }).Markers {
			count := 0
			text += fmt.Sprint(m.ProducerID, ":")
			for _, topic := range m.Topics {
				for _, p := range topic.Partitions {
					text += fmt.Sprintf(" %s/%d=%d", topic.Topic, p.Partition, p.ErrorCode)
					count++
				}
			}
			text += fmt.Sprint(" ", m.UnknownTags.Len(), placesIn(&m.UnknownTags, count), "; ")
		}
		n.equal(text, "7: t/0=0 t/2=3 0 []; 8: new/0=6 t/1=0 1 [-1 1]; 9: u/0=51 1 [-1]; ")
		n.equal(n.allMarkers(), "[abort 7/0] [commit 8/1] [] []")
	})
}
