package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	groupMembers    = 10
	groupPartitions = groupMembers * (groupMembers - 1) // equal shares with and without the tenth
	groupRounds     = 4
	groupWaitMax    = time.Minute
)

// owners is which member of a group consumes which partition, as the members see it.
type owners struct {
	mu      sync.Mutex
	of      map[int32]int       // by partition
	revoked map[int32]time.Time // those without an owner
	moves   int
	unowned time.Duration // of all moves
}

func (o *owners) assigned(member int, partitions []int32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, p := range partitions {
		if at, moved := o.revoked[p]; moved {
			o.moves, o.unowned = o.moves+1, o.unowned+time.Since(at)
			delete(o.revoked, p)
		}
		o.of[p] = member
	}
}

func (o *owners) lost(partitions []int32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, p := range partitions {
		delete(o.of, p)
		o.revoked[p] = time.Now()
	}
}

// balanced reports whether so many members have equal shares of all partitions.
func (o *owners) balanced(members int) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	shares := map[int]int{}
	for _, member := range o.of {
		if shares[member]++; shares[member] > groupPartitions/members {
			return false
		}
	}
	return len(o.of) == groupPartitions && len(shares) == members
}

func (o *owners) await(ctx context.Context, members int) error {
	for end := time.Now().Add(groupWaitMax); !o.balanced(members); {
		if time.Now().After(end) {
			return fmt.Errorf("%d members are not balanced after %s", members, groupWaitMax)
		}
		if err := pause(ctx, 5*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// join starts a member of the group that has the topic's name.
func (o *owners) join(c *cluster, topic string, member int) (*kgo.Client, error) {
	lost := func(_ context.Context, _ *kgo.Client, ps map[string][]int32) { o.lost(ps[topic]) }
	return kgo.NewClient(kgo.SeedBrokers(c.kafka...), kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic),
		kgo.ServerSideBalancer(), kgo.OnPartitionsRevoked(lost), kgo.OnPartitionsLost(lost),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, ps map[string][]int32) { o.assigned(member, ps[topic]) }))
}

// kafkaRebalance has a tenth member join and leave a consumer group, with the default heartbeat interval of 5 s. It
// measures how long it takes until the members have equal shares, and how long a partition has no consumer when one joins.
func kafkaRebalance(ctx context.Context, c *cluster, _ time.Duration) (m measured, err error) {
	topic := fresh("rebalance")
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(c.kafka...))
	if err != nil {
		return m, err
	}
	defer admin.Close()
	if _, err := admin.CreateTopic(ctx, groupPartitions, int16(c.row.nodes), nil, topic); err != nil {
		return m, err
	}
	o := &owners{of: map[int32]int{}, revoked: map[int32]time.Time{}}
	for member := range groupMembers - 1 {
		cl, err := o.join(c, topic, member)
		if err != nil {
			return m, err
		}
		defer cl.Close()
		if err := pause(ctx, 550*time.Millisecond); err != nil { // their heartbeats are spread over the interval
			return m, err
		}
	}
	if err := o.await(ctx, groupMembers-1); err != nil {
		return m, err
	}
	for round := range groupRounds {
		joined, left, unowned, err := o.round(ctx, c, topic, time.Duration(round)*1300*time.Millisecond)
		if err != nil {
			return m, err
		}
		m.Seconds += (joined + left).Seconds() / (2 * groupRounds)
		m.Most, m.Unowned = max(m.Most, ms(joined), ms(left)), m.Unowned+ms(unowned)/groupRounds
	}
	m.LoadAvg = loadAverage()
	m.RSS, m.Peak = memory(c.pids())
	return m, nil
}

// round waits for a time, then has the last member join and leave.
func (o *owners) round(ctx context.Context, c *cluster, topic string,
	wait time.Duration) (joined, left, unowned time.Duration, err error) {
	if err := pause(ctx, wait); err != nil {
		return 0, 0, 0, err
	}
	o.mu.Lock()
	o.moves, o.unowned = 0, 0
	o.mu.Unlock()
	began := time.Now()
	cl, err := o.join(c, topic, groupMembers-1)
	if err != nil {
		return 0, 0, 0, err
	}
	err = o.await(ctx, groupMembers)
	o.mu.Lock()
	joined, unowned = time.Since(began), o.unowned/time.Duration(max(o.moves, 1))
	o.mu.Unlock()
	began = time.Now()
	if cl.Close(); err == nil {
		err = o.await(ctx, groupMembers-1)
	}
	return joined, time.Since(began), unowned, err
}
