package clients

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// operator is one who moves partitions.
type operator struct {
	*testing.T
	*kadm.Client
	ctx context.Context
}

func newOperator(t *testing.T) *operator {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addresses("9092", 1), ",")...),
		kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	t.Cleanup(cancel)
	return &operator{t, kadm.NewClient(cl), ctx}
}

func (o *operator) assign(topic string, nodes ...int32) {
	o.Helper()
	var q kadm.AlterPartitionAssignmentsReq
	q.Assign(topic, 0, nodes)
	rs, err := o.AlterPartitionAssignments(o.ctx, q)
	if err = errors.Join(err, rs.Error()); err != nil {
		o.Fatal(err)
	}
}

// stands waits until a partition has these replicas, all in sync, led by that one.
func (o *operator) stands(topic string, leader int32, nodes ...int32) {
	o.Helper()
	for {
		ts, err := o.ListTopics(o.ctx, topic)
		if err != nil {
			o.Fatal(err)
		}
		p := ts[topic].Partitions[0]
		if slices.Equal(p.Replicas, nodes) && p.Leader == leader && len(p.ISR) == len(nodes) {
			return
		}
		if o.ctx.Err() != nil {
			o.Fatalf("%s-0 is on %v, in sync %v, led by %d: not on %v, led by %d", topic, p.Replicas, p.ISR,
				p.Leader, nodes, leader)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// count reads a partition from its beginning until so many records came.
func (o *operator) count(topic string, most int) (n int, err error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addresses("9092", 0), ",")...),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	for n < most && err == nil {
		f := cl.PollFetches(o.ctx)
		n, err = n+f.NumRecords(), f.Err()
	}
	return n, err
}

// TestKafkasOperatorsMovePartitionsAndTheirLeaders moves a partition from node to node, with more
// copies and with fewer, and reads it whole each time.
func TestKafkasOperatorsMovePartitionsAndTheirLeaders(t *testing.T) {
	o := newOperator(t)
	const topic, records = "moved", 500
	least := "2"
	if _, err := o.CreateTopic(o.ctx, 1, 1, map[string]*string{"min.insync.replicas": &least},
		topic); err != nil {
		t.Fatal(err)
	}
	if err := franzWrite(addresses("9092", 0), topic, "mover", records); err != nil {
		t.Fatal(err)
	}
	for _, nodes := range [][]int32{{1}, {2, 3}, {3, 1, 2}, {1, 3}} {
		o.assign(topic, nodes...)
		o.stands(topic, nodes[0], nodes...)
		if n, err := o.count(topic, records); n != records || err != nil {
			t.Fatalf("on %v: %d of %d records: %v", nodes, n, records, err)
		}
	}
	rs, err := o.ListPartitionReassignments(o.ctx, nil)
	if err != nil || len(rs) != 0 {
		t.Errorf("on its way still: %v %v", rs, err)
	}
	var q kadm.AlterPartitionAssignmentsReq
	q.CancelAssign(topic, 0)
	answers, err := o.AlterPartitionAssignments(o.ctx, q)
	if err != nil || !errors.Is(answers.Error(), kerr.NoReassignmentInProgress) {
		t.Errorf("there is nothing to cancel: %v %v", answers, err)
	}
	one := kadm.TopicsSet{topic: {0: {}}}
	es, err := o.ElectLeaders(o.ctx, kadm.ElectPreferredReplica, one)
	if err != nil || !errors.Is(es[topic][0].Err, kerr.ElectionNotNeeded) {
		t.Errorf("its preferred replica leads: %v %v", es, err)
	}
}
