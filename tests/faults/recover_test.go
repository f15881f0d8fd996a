package faults

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/nodes"
)

// confirmed is what a client was told to be stored, in the order in which it wrote.
type confirmed struct {
	mu    sync.Mutex
	texts []string
	at    map[string]int64 // its offset, where the protocol tells it
}

func (c *confirmed) add(text string, offset int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.at == nil {
		c.at = map[string]int64{}
	}
	c.texts, c.at[text] = append(c.texts, text), offset
}

func (c *confirmed) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.texts)
}

// recovered is what trine node recover --json prints, as far as the test looks at it.
type recovered struct {
	State   string
	Streams []struct {
		Name, State   string
		CompleteTo    int64  `json:"complete_to"`
		LeaderAloneTo *int64 `json:"leader_alone_to"`
	}
}

// TestTheLastNodeServesAgainWhenTwoDisksAreDeleted and its report matches what clients were told: node 1 is stopped first, and
// the others confirm more before they die.
func TestTheLastNodeServesAgainWhenTwoDisksAreDeleted(t *testing.T) {
	c := dev(t, 3)
	cl := kafka(t, c.Addresses("9092", 0))
	one, three := "1", "3"
	for name, conf := range map[string]map[string]*string{
		"two": {"min.insync.replicas": &one}, "all": {"min.insync.replicas": &three}, "leader": {"min.insync.replicas": &one}} {
		if _, err := kadm.NewClient(cl).CreateTopic(t.Context(), 1, 3, conf, name); err != nil {
			t.Fatal(err)
		}
	}
	for host, queue := range []string{"home", "away"} {
		if _, err := channel(t, c.Hosts[host]).QueueDeclare(queue, true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := channel(t, c.Hosts[0]).QueueDeclare("quorum", true, false, false, false,
		amqp.Table{"x-queue-type": "quorum"}); err != nil {
		t.Fatal(err)
	}
	c.SetBroker(t, 2, "brokerRole=SYNC_MASTER")
	c.RocketTopic(t, "rocket", 1, 1, 2, 3)
	c.Until(t, 1, c.Whole)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var wait sync.WaitGroup
	logs := map[string]*confirmed{}
	begin := func(stream string, write func(ctx context.Context, to *confirmed)) {
		logs[stream] = &confirmed{}
		wait.Go(func() { write(ctx, logs[stream]) }) // ends with ctx; waited for below
	}
	for topic, acks := range map[string]kgo.Acks{"two": kgo.AllISRAcks(), "all": kgo.AllISRAcks(), "leader": kgo.LeaderAck()} {
		begin("kafka/"+topic+"/0", kafkaWriter(c, topic, acks))
	}
	for _, queue := range []string{"home", "away", "quorum"} {
		begin("amqp/q/%2F/"+queue, amqpWriter(c, queue))
	}
	for node := 1; node <= 3; node++ {
		begin(fmt.Sprintf("rocket/rocket/broker-%d/0", node), rocketWriter(t, c, "rocket", node))
	}
	await(t, "clients of all to be at work", func() error {
		for name, l := range logs {
			if l.count() < 50 {
				return fmt.Errorf("%s: %d messages", name, l.count())
			}
		}
		return nil
	})
	c.Do(t, "stop", 1)
	before := map[string]int{"kafka/two/0": 0, "kafka/leader/0": 0, "amqp/q/%2F/quorum": 0}
	for name := range before {
		before[name] = logs[name].count()
	}
	await(t, "the others to confirm more", func() error {
		for name, n := range before {
			if logs[name].count() < n+50 {
				return fmt.Errorf("%s: %d messages, %d before", name, logs[name].count(), n)
			}
		}
		return nil
	})
	for node := 2; node <= 3; node++ {
		c.Do(t, "kill", node)
		if err := os.RemoveAll(c.Node(node)); err != nil {
			t.Fatal(err)
		}
	}
	cancel()
	wait.Wait()

	refusesOtherRecoveries(t, c)
	began := time.Now()
	r := recoverNode(t, c, 1, "2,3")
	c.Do(t, "start", 1)
	read := readers(t, c)
	for name, l := range logs {
		compare(t, r, name, l, read(name))
	}
	produce(t, cl, "two", []string{"written by the last node"})
	publish(t, c.Hosts[0], "quorum", []string{"written by the last node"})
	publish(t, c.Hosts[0], "away", []string{"written by the last node"})
	p := c.RocketProducer(t, "after", producer.WithQueueSelector(producer.NewManualQueueSelector()))
	mustStore(t, p, "rocket", 1, "written by the last node", primitive.SendOK)
	if took := time.Since(began); took > time.Minute {
		t.Errorf("it serves after %v", took)
	}
	for node := 2; node <= 3; node++ {
		c.Do(t, "start", node)
	}
	s := c.Until(t, 2, c.Whole)
	for _, st := range s.Streams {
		if want := map[string]int{"kafka/two/0": 3, "kafka/all/0": 3, "amqp/q/%2F/quorum": 3}[st.Name]; len(st.Members) < want {
			t.Errorf("%s has %d copies, not %d", st.Name, len(st.Members), want)
		}
	}
	p = c.RocketProducer(t, "with all", producer.WithQueueSelector(producer.NewManualQueueSelector()))
	for node := 1; node <= 3; node++ {
		await(t, fmt.Sprintf("broker-%d to take messages", node), func() error {
			return stores(p, "rocket", node, "written to all", primitive.SendOK)
		})
	}
}

// refusesOtherRecoveries asks for what is none, or only for what would come of it, on a stopped node.
func refusesOtherRecoveries(t *testing.T, c *nodes.Cluster) {
	t.Helper()
	before := files(t, c.Node(1))
	for _, one := range []struct{ args, says string }{
		{"--lost 2 --yes", "a majority remains without node 2"},
		{"--lost 1,2 --yes", "node 1 is this node"},
		{"--lost 2,3,4 --dry-run", "has no record of node 4"},
		{"--yes", "--lost is required"},
		{"--lost 2,3", "confirm with --yes"},
		{"--lost 2,3 --dry-run", "Nothing was changed"},
		{"--report", "this node has never been recovered"},
	} {
		args := append([]string{"node", "recover", "--data", c.Node(1)}, strings.Fields(one.args)...)
		if out, _ := nodes.Trine(args...); !strings.Contains(out, one.says) {
			t.Errorf("trine node recover %s says %s, not %q", one.args, out, one.says)
		}
	}
	if after := files(t, c.Node(1)); !maps.Equal(before, after) {
		t.Error("the data directory changed")
	}
}

// files gives the checksums of all files below a directory.
func files(t *testing.T, dir string) map[string][32]byte {
	t.Helper()
	all := map[string][32]byte{}
	err := filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(name)
		all[name] = sha256.Sum256(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// recoverNode runs the command on a stopped node.
func recoverNode(t *testing.T, c *nodes.Cluster, node int, lost string) *recovered {
	t.Helper()
	program, err := nodes.Program()
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(program, "node", "recover", "--lost", lost, "--data", c.Node(node), "--yes", "--json").Output()
	r := &recovered{}
	if err == nil {
		err = json.Unmarshal(out, r)
	}
	if err != nil {
		t.Fatalf("recover node %d: %v: %s", node, err, out)
	}
	return r
}

// compare holds what is there against what was confirmed, and both against the report.
func compare(t *testing.T, r *recovered, name string, l *confirmed, there []string) {
	t.Helper()
	has := map[string]bool{}
	for _, s := range there {
		has[s] = true
	}
	for _, s := range r.Streams {
		if s.Name != name {
			continue
		}
		missing, first := 0, int64(-1)
		for i, text := range l.texts {
			switch offset := l.at[text]; {
			case has[text] && first >= 0 && offset < 0:
				t.Errorf("%s: message %d is there and one before it is not", name, i)
			case has[text]:
			case offset >= 0 && offset < s.CompleteTo && (s.LeaderAloneTo == nil || offset < *s.LeaderAloneTo):
				t.Errorf("%s: the message at %d is missing, and the report says that all before %d is there", name, offset, s.CompleteTo)
			default:
				if missing++; first < 0 {
					first = int64(i)
				}
			}
		}
		if missing > 0 && s.State == "complete" && name != "kafka/leader/0" || s.State == "lost" && len(there) > 0 {
			t.Errorf("%s is said to be %s: %d of %d confirmed messages are missing, %d are there", name, s.State, missing,
				len(l.texts), len(there))
		}
		t.Logf("%s: %s up to %d; %d confirmed, %d missing", name, s.State, s.CompleteTo, len(l.texts), missing)
		return
	}
	t.Errorf("the report says nothing of %s", name)
}
