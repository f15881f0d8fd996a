//go:build full

package faults

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	workers    = 10
	workParts  = 12
	workTopic  = "work"
	workGroup  = "workers"
	workEvery  = 20 * time.Millisecond // so often some records are written
	workAtOnce = 10
)

// job is what became of one record.
type job struct {
	phase   int
	asked   time.Time // when its producer had it
	handled time.Time // for the first time
	settled bool      // its offset was committed
}

// jobs are all records, by their numbers.
type jobs struct {
	parts int // of the topic
	mu    sync.Mutex
	all   []*job
	phase int
	twice int // handled again, because no commit had covered them
	wrong []string
}

func (j *jobs) next() int {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.all = append(j.all, &job{phase: j.phase, asked: time.Now()})
	return len(j.all) - 1
}

func (j *jobs) begin(phase int) {
	j.mu.Lock()
	j.phase = phase
	j.mu.Unlock()
}

// take notes that records were handed out, or that their offsets are committed.
func (j *jobs) take(rs []*kgo.Record, settled bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, r := range rs {
		n, _ := strconv.Atoi(string(r.Value))
		one := j.all[n]
		switch {
		case settled:
			one.settled = true
		case one.settled:
			j.wrong = append(j.wrong, fmt.Sprintf("record %d, offset %d of partition %d, was committed "+
				"and came again", n, r.Offset, r.Partition))
		case one.handled.IsZero():
			one.handled = time.Now()
		default:
			j.twice++
		}
	}
}

// missing gives how many records nobody has handled.
func (j *jobs) missing() (n int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, one := range j.all {
		if one.handled.IsZero() {
			n++
		}
	}
	return n
}

// longest gives how long a record of a phase took at most, from its producer to a member.
func (j *jobs) longest(phase int) (d time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, one := range j.all {
		if one.phase == phase {
			d = max(d, one.handled.Sub(one.asked))
		}
	}
	return d
}

// work runs a member of the group until ctx ends. It commits what it has handled before
// it lets others have its partitions, and leaves at the end.
func (j *jobs) work(ctx context.Context, t *testing.T, seeds string, opts ...kgo.Opt) {
	cl := kafka(t, seeds, append(opts, kgo.ConsumerGroup(workGroup), kgo.ConsumeTopics(workTopic),
		kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(), kgo.HeartbeatInterval(500*time.Millisecond),
		kgo.FetchMaxWait(500*time.Millisecond))...)
	for ctx.Err() == nil {
		f := cl.PollRecords(ctx, 500)
		if rs := f.Records(); len(rs) > 0 {
			j.take(rs, false)
			commit, cancel := context.WithTimeout(context.Background(), 30*time.Second)
			if cl.CommitRecords(commit, rs...) == nil {
				j.take(rs, true)
			}
			cancel()
		}
		cl.AllowRebalance()
	}
	cl.CloseAllowingRebalance()
}

// write writes records to all partitions in turn until ctx ends, and waits until all are
// acknowledged.
func (j *jobs) write(ctx context.Context, t *testing.T, cl *kgo.Client) {
	for ctx.Err() == nil {
		for range workAtOnce {
			n := j.next()
			cl.Produce(context.Background(), &kgo.Record{Topic: workTopic, Partition: int32(n % j.parts),
				Value: []byte(strconv.Itoa(n))}, func(_ *kgo.Record, err error) {
				if err != nil {
					t.Errorf("write record %d: %v", n, err)
				}
			})
		}
		time.Sleep(workEvery)
	}
	if err := cl.Flush(context.Background()); err != nil {
		t.Error(err)
	}
}

// TestAGroupGoesOnWhileItsMembersAndNodesRestart: ten members share twelve partitions;
// each is restarted, the group's coordinator is killed, a partition's leader is killed.
// No record is left out, and none whose offset was committed comes again.
func TestAGroupGoesOnWhileItsMembersAndNodesRestart(t *testing.T) { groupGoesOn(t) }

// TestAGroupGoesOnWhileItChangesToTheConsumerProtocol is the same, and the members come back with that protocol.
func TestAGroupGoesOnWhileItChangesToTheConsumerProtocol(t *testing.T) {
	groupGoesOn(t, kgo.ServerSideBalancer())
}

// groupGoesOn begins with members of the classic protocol. then is what they are restarted with.
func groupGoesOn(t *testing.T, then ...kgo.Opt) {
	b := threeBrokers(t)
	cl := kafka(t, b.seeds, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	adm := kadm.NewClient(cl)
	if _, err := adm.CreateTopic(t.Context(), workParts, 3, nil, workTopic); err != nil {
		t.Fatal(err)
	}
	j := &jobs{parts: workParts}
	var group, writer sync.WaitGroup
	start := func(opts ...kgo.Opt) (stop func()) {
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan struct{})
		group.Go(func() {
			defer close(ended)
			j.work(ctx, t, b.seeds, opts...)
		})
		return func() { cancel(); <-ended }
	}
	var stops []func()
	for range workers {
		stops = append(stops, start())
	}
	ctx, cancel := context.WithCancel(context.Background())
	writer.Go(func() { j.write(ctx, t, cl) })
	caughtUp := func() {
		for end := time.Now().Add(60 * time.Second); j.missing() > 20*workAtOnce; {
			if time.Sleep(50 * time.Millisecond); time.Now().After(end) {
				t.Fatalf("%d records wait", j.missing())
			}
		}
		time.Sleep(time.Second)
	}
	phases := []string{"the group forms", "its members restart one by one", "its coordinator is killed",
		"a partition's leader is killed"}
	caughtUp()
	j.begin(1)
	for i := range stops {
		stops[i]()
		stops[i] = start(then...)
		time.Sleep(300 * time.Millisecond)
	}
	caughtUp()
	j.begin(2)
	coordinator := adm.FindGroupCoordinators(t.Context(), workGroup)[workGroup]
	if coordinator.Err != nil {
		t.Fatal(coordinator.Err)
	}
	b.do("kill", int(coordinator.NodeID))
	caughtUp()
	b.do("start", int(coordinator.NodeID))
	time.Sleep(2 * time.Second)
	j.begin(3)
	var leader int32
	await(t, "a leader", func() error {
		topics, err := adm.ListTopics(t.Context(), workTopic)
		leader = topics[workTopic].Partitions[0].Leader
		if err == nil && leader <= 0 {
			return fmt.Errorf("the leader is %d", leader)
		}
		return err
	})
	b.do("kill", int(leader))
	caughtUp()
	b.do("start", int(leader))
	cancel()
	writer.Wait()
	for end := time.Now().Add(30 * time.Second); j.missing() > 0 && time.Now().Before(end); {
		time.Sleep(50 * time.Millisecond)
	}
	if n := j.missing(); n > 0 {
		t.Errorf("%d of %d records were left out", n, len(j.all))
	}
	for _, stop := range stops {
		stop()
	}
	group.Wait()
	for _, w := range j.wrong[:min(len(j.wrong), 10)] {
		t.Error(w)
	}
	for i, name := range phases {
		t.Logf("%s: a record took at most %v", name, j.longest(i).Round(time.Millisecond))
	}
	t.Logf("%d records, %d handled twice", len(j.all), j.twice)
}
