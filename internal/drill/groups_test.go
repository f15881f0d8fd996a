//go:build full

package drill

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	testnodes "trine/tests/support/nodes"
)

// commits is what members of a group were told of their commits: the last offset of each partition.
type commits struct {
	mu    sync.Mutex
	acked map[int32]int64
	count int
}

func (c *commits) now() (map[int32]int64, int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.acked), c.count
}

// member reads and commits until ctx ends.
func (c *commits) member(ctx context.Context, seeds []string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(50*time.Millisecond), kgo.SessionTimeout(6*time.Second),
		kgo.HeartbeatInterval(200*time.Millisecond), kgo.MetadataMinAge(backOffMax), kgo.BlockRebalanceOnPoll())
	if err != nil {
		return err
	}
	defer cl.CloseAllowingRebalance()
	for ctx.Err() == nil {
		rs := cl.PollFetches(ctx).Records()
		if len(rs) > 0 && cl.CommitRecords(ctx, rs...) == nil {
			c.mu.Lock()
			for _, r := range rs {
				c.acked[r.Partition] = max(c.acked[r.Partition], r.Offset+1)
			}
			c.count++
			c.mu.Unlock()
		}
		cl.AllowRebalance()
	}
	return nil
}

// TestGroupsKeepTheirOffsetsWhileNodesAreUpgraded: a group's coordinators are of both releases in turn, and each
// goes on where the one before it was.
func TestGroupsKeepTheirOffsetsWhileNodesAreUpgraded(t *testing.T) {
	older, program := testnodes.BuildRelease(t, previousRelease), broker(t)
	alone(t)
	c := newTrio(t)
	var seeds []string
	begin := func(program string, n int) {
		c.start(program, n, "--kafka", c.at(n, 9092), "--kafka-replicas", "3", "--kafka-min-in-sync", "2")
	}
	for n := 1; n <= 3; n++ {
		begin(older, n)
		seeds = append(seeds, c.at(n, 9092))
	}
	c.ready(1, 2, 3)
	ctx, cancel := context.WithCancel(t.Context())
	cl, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.DefaultProduceTopic("t"), kgo.UnknownTopicRetries(-1),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.MetadataMinAge(backOffMax))
	if err != nil {
		t.Fatal(err)
	}
	admin := kadm.NewClient(cl)
	if _, err := admin.CreateTopic(ctx, 6, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	told := &commits{acked: map[int32]int64{}}
	var clients sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		clients.Wait()
		cl.Close()
	})
	for range 2 {
		clients.Go(func() { // ends with ctx
			if err := told.member(ctx, seeds); err != nil {
				t.Error(err)
			}
		})
	}
	clients.Go(func() { // ends with ctx
		paced(ctx, 300, func() { cl.Produce(ctx, kgo.StringRecord("x"), nil) })
	})
	goesOn := func(after string) {
		t.Helper()
		acked, had := told.now()
		for end := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
			os, err := admin.FetchOffsets(ctx, "g")
			if err = errors.Join(err, os.Error()); err == nil {
				for p, at := range acked {
					if o, _ := os.Lookup("t", p); o.At < at {
						t.Fatalf("%s, partition %d is committed up to %d, and its member was told %d", after, p, o.At, at)
					}
				}
			}
			if _, has := told.now(); err == nil && has > had+20 {
				return
			}
			if time.Now().After(end) {
				_, has := told.now()
				t.Fatalf("%s, there were %d commits in a minute: %v", after, has-had, err)
			}
		}
	}
	goesOn("before the upgrade")
	for i, step := range []struct {
		node int
		to   string
	}{{1, program}, {2, program}, {1, older}, {1, program}, {3, program}} {
		c.stop(step.node)
		begin(step.to, step.node)
		c.ready(step.node)
		goesOn(fmt.Sprintf("after step %d", i+1))
	}
	if out, err := exec.Command(program, "cluster", "raise", "--http", c.at(1, 15672)).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	goesOn("after the cluster was raised")
}
