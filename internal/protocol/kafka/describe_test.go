package kafka

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
)

func TestTopicsAreDescribedAPageAtATime(t *testing.T) {
	s := serve(t, Config{})
	for _, name := range []string{"a", "b", "c"} {
		s.topic(t, name, 3, nil)
	}
	cl := s.client(t)
	for _, named := range [][]string{nil, {"c", "a", "b", "a"}} {
		r := kmsg.NewPtrDescribeTopicPartitionsRequest()
		for _, name := range named {
			r.Topics = append(r.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: name})
		}
		r.ResponsePartitionLimit = 2
		var seen []string
		for range 10 {
			a, err := r.RequestWith(within(t), cl)
			if err != nil {
				t.Fatal(err)
			}
			for _, topic := range a.Topics {
				for _, p := range topic.Partitions {
					seen = append(seen, *topic.Topic+fmt.Sprint(p.Partition))
					if p.LeaderID < 0 || len(p.Replicas) != 1 || len(p.ISR) != 1 {
						t.Errorf("%s: %+v", *topic.Topic, p)
					}
				}
			}
			if a.NextCursor == nil {
				break
			}
			r.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: a.NextCursor.Topic,
				Partition: a.NextCursor.Partition}
		}
		if got := strings.Join(seen, " "); got != "a0 a1 a2 b0 b1 b2 c0 c1 c2" {
			t.Errorf("%v: %s", named, got)
		}
	}
	r := kmsg.NewPtrDescribeTopicPartitionsRequest()
	r.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "none"}, {Topic: "no/ne"}}
	r.ResponsePartitionLimit = 2000
	a, err := r.RequestWith(within(t), cl)
	if err != nil || a.Topics[0].ErrorCode != errcode.InvalidTopicException || a.Topics[1].ErrorCode != errcode.UnknownTopicOrPartition {
		t.Errorf("%+v, %v", a, err)
	}
}

func TestANodeSaysWhatLiesOnItsDisk(t *testing.T) {
	s := serve(t, Config{Dir: "/data", Disk: func() (total, free int64) { return 100, 50 }})
	s.topic(t, "full", 2, nil)
	s.topic(t, "other", 1, nil)
	cl := s.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	record := &kgo.Record{Topic: "full", Partition: 1, Value: make([]byte, 1000)}
	if err := cl.ProduceSync(within(t), record).FirstErr(); err != nil {
		t.Fatal(err)
	}
	a := kadm.NewClient(cl)
	dirs, err := a.DescribeAllLogDirs(within(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	dir := dirs[int32(s.core.Self().Node)]["/data"]
	if full := dir.Topics["full"]; len(full) != 2 || full[0].Size != 0 || full[1].Size < 1000 || len(dir.Topics) != 2 {
		t.Errorf("%+v", dir)
	}
	var set kadm.TopicsSet
	set.Add("full", 1)
	dirs, err = a.DescribeAllLogDirs(within(t), set)
	if err != nil {
		t.Fatal(err)
	}
	dir = dirs[int32(s.core.Self().Node)]["/data"]
	if len(dir.Topics) != 1 || len(dir.Topics["full"]) != 1 {
		t.Errorf("of one partition: %+v", dir)
	}
	for to, code := range map[string]int16{"/elsewhere": errcode.LogDirNotFound, "/data": errcode.None} {
		r := kmsg.NewPtrAlterReplicaLogDirsRequest()
		r.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{{Dir: to,
			Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "full", Partitions: []int32{0}}}}}
		got, err := cl.Broker(int(s.core.Self().Node)).Request(within(t), r)
		if err != nil {
			t.Fatal(err)
		}
		if p := got.(*kmsg.AlterReplicaLogDirsResponse).Topics[0].Partitions[0]; p.ErrorCode != code {
			t.Errorf("moved to %s: %d, not %d", to, p.ErrorCode, code)
		}
	}
}

func TestProducersAreKnownWithTheirSequences(t *testing.T) {
	s := serve(t, Config{})
	s.topic(t, "produced", 1, nil)
	cl := s.client(t, kgo.DefaultProduceTopic("produced"))
	for range 3 {
		if err := cl.ProduceSync(within(t), kgo.StringRecord("x")).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	id, epoch, err := cl.ProducerID(within(t))
	if err != nil {
		t.Fatal(err)
	}
	r := kmsg.NewPtrDescribeProducersRequest()
	r.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: "produced", Partitions: []int32{0, 1}}}
	a, err := cl.Broker(int(s.core.Self().Node)).Request(within(t), r)
	if err != nil {
		t.Fatal(err)
	}
	ps := a.(*kmsg.DescribeProducersResponse).Topics[0].Partitions
	if len(ps[0].ActiveProducers) != 1 || ps[1].ErrorCode != errcode.UnknownTopicOrPartition {
		t.Fatalf("%+v", ps)
	}
	if p := ps[0].ActiveProducers[0]; p.ProducerID != id || p.ProducerEpoch != int32(epoch) || p.LastSequence != 2 ||
		p.CurrentTxnStartOffset != -1 {
		t.Errorf("%+v, not producer %d, %d", p, id, epoch)
	}
}

func TestTheQuorumIsTheCatalogs(t *testing.T) {
	s := serve(t, Config{})
	s.topic(t, "something", 1, nil)
	r := kmsg.NewPtrDescribeQuorumRequest()
	r.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata",
		Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	a, err := r.RequestWith(within(t), s.client(t))
	if err != nil || a.ErrorCode != 0 {
		t.Fatal(a, err)
	}
	self := int32(s.core.Self().Node)
	p := a.Topics[0].Partitions[0]
	if p.LeaderID != self || len(p.CurrentVoters) != 1 || p.CurrentVoters[0].ReplicaID != self ||
		p.CurrentVoters[0].LogEndOffset != p.HighWatermark || p.HighWatermark < 2 || len(a.Nodes) != 1 {
		t.Errorf("%+v", a)
	}
}

func TestWhatHasSettingsIsListed(t *testing.T) {
	s := serve(t, Config{})
	s.topic(t, "listed", 1, nil)
	cl := s.client(t)
	for _, one := range []struct {
		types []int8
		want  string
		code  int16
	}{{nil, "listed 1 1", 0}, {[]int8{2}, "listed", 0}, {[]int8{4}, "1", 0}, {[]int8{16, 32}, "", 0},
		{[]int8{3}, "", errcode.UnsupportedVersion}} {
		r := kmsg.NewPtrListConfigResourcesRequest()
		r.ResourceTypes = one.types
		a, err := r.RequestWith(within(t), cl)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, x := range a.ConfigResources {
			names = append(names, x.Name)
		}
		if got := strings.Join(names, " "); got != one.want || a.ErrorCode != one.code {
			t.Errorf("%v: %q, %d", one.types, got, a.ErrorCode)
		}
	}
}

func TestFeaturesAreAsTheyAre(t *testing.T) {
	s := serve(t, Config{})
	cl := s.client(t)
	v, err := kmsg.NewPtrApiVersionsRequest().RequestWith(within(t), cl)
	if err != nil || !slices.ContainsFunc(v.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == "metadata.version" && f.MaxVersionLevel == 27
	}) {
		t.Errorf("%+v, %v", v, err)
	}
	for level, code := range map[int16]int16{27: errcode.None, 28: errcode.InvalidUpdateVersion} {
		r := kmsg.NewPtrUpdateFeaturesRequest()
		r.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "metadata.version",
			MaxVersionLevel: level, UpgradeType: 1}}
		a, err := r.RequestWith(within(t), cl)
		if err != nil || a.ErrorCode != code {
			t.Errorf("to level %d: %+v, %v", level, a, err)
		}
	}
}
