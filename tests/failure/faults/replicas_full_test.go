//go:build full

package faults

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/launch"
	"trine/tests/support/nodes"
)

// The streams that follow the default number of replicas. Their only replica is on node 1 at first.
const (
	defaultQueue       = "amqp/q/%2F/orders"
	defaultPartition   = "kafka/clicks/0"
	defaultRocketQueue = "rocket/trades/broker-1/0"
)

// alteredStreams get their mode from trine stream alter.
var alteredStreams = []string{"amqp/q/%2F/altered", "kafka/altered/0", "rocket/altered/broker-3/0"}

type replication struct {
	mode                string
	replicas, minInSync int
}

var (
	oneReplica          = replication{"single", 1, 1}
	oneKafkaReplica     = replication{"insync", 1, 1}
	threeUnderRaft      = replication{"majority", 3, 0}
	threeKafkaReplicas  = replication{"insync", 3, 2}
	replicasTestTimeout = nodes.Poller{Timeout: time.Minute, Interval: 200 * time.Millisecond}
)

type describedStream struct {
	Name, Mode string
	MinInSync  int `json:"min_in_sync"`
	InSync     int `json:"in_sync"`
	Changing   bool
	Members    []struct{}
}

// awaitReplication waits until the streams have the expected replication, and all of their replicas are in sync.
func awaitReplication(t *testing.T, host string, want map[string]replication) {
	t.Helper()
	replicasTestTimeout.Eventually(t, func() error {
		var streams []describedStream
		if err := nodes.API(host, "GET", "guest:guest", "trine/v1/streams", nil, &streams); err != nil {
			return err
		}
		var problems []error
		for name, expected := range want {
			i := slices.IndexFunc(streams, func(s describedStream) bool { return s.Name == name })
			if i < 0 {
				return fmt.Errorf("%s does not exist", name)
			}
			s := &streams[i]
			if got := (replication{s.Mode, len(s.Members), s.MinInSync}); got != expected || s.Changing || s.InSync != len(s.Members) {
				problems = append(problems, fmt.Errorf("%s has %+v with %d in sync, want %+v", name, got, s.InSync, expected))
			}
		}
		return errors.Join(problems...)
	})
}

// defaultWriters write to the streams that follow the default number of replicas.
type defaultWriters struct {
	c            *nodes.Cluster
	acknowledged map[string]*confirmed
	stop         func()
}

func startDefaultWriters(t *testing.T, c *nodes.Cluster) *defaultWriters {
	mustDeclare(t, channel(t, c.Hosts[0]), "orders", amqp.Table{"x-max-priority": 5})
	nodes.Must(kadm.NewClient(kafka(t, c.Hosts[0]+":9092")).CreateTopic(t.Context(), 1, -1, nil, "clicks"))(t)
	c.RocketTopic(t, "trades", 1, 1)

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	w := &defaultWriters{c: c, acknowledged: map[string]*confirmed{defaultQueue: {}, defaultPartition: {}}}
	w.stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(w.stop)
	running.Go(func() { amqpWriter(c, "orders")(ctx, w.acknowledged[defaultQueue]) })
	running.Go(func() { kafkaWriter(c, "clicks", kgo.AllISRAcks())(ctx, w.acknowledged[defaultPartition]) })
	w.awaitWrites(t)
	return w
}

func (w *defaultWriters) awaitWrites(t *testing.T) {
	t.Helper()
	for name, to := range w.acknowledged {
		want := to.count() + 5
		replicasTestTimeout.Eventually(t, func() error {
			if n := to.count(); n < want {
				return fmt.Errorf("%s has acknowledged %d of %d messages", name, n, want)
			}
			return nil
		})
	}
}

func (w *defaultWriters) expectNoLoss(t *testing.T) {
	w.stop()
	read := readers(t, w.c)
	for name, to := range w.acknowledged {
		stored := map[string]bool{}
		for _, text := range read(name) {
			stored[text] = true
		}
		if lost := slices.DeleteFunc(to.texts, func(text string) bool { return stored[text] }); len(lost) > 0 {
			t.Errorf("%s has lost %d acknowledged messages, such as %q", name, len(lost), lost[0])
		}
	}
}

func expectOutput(t *testing.T, host, want string, args ...string) {
	t.Helper()
	if out := nodes.Must(nodes.Trine(append(args, "--http", host+":15672")...))(t); !strings.Contains(out, want) {
		t.Errorf("the output of trine %s lacks %q:\n%s", strings.Join(args, " "), want, out)
	}
}

// createExplicitSubjects creates streams that the default number of replicas must leave alone.
func createExplicitSubjects(t *testing.T, c *nodes.Cluster) map[string]replication {
	nodes.Must(nodes.Trine("policy", "set", "local", "--pattern", "^pinned$", "--definition", "ha-mode=exactly",
		"--definition", "ha-params=1", "--http", c.Hosts[1]+":15672"))(t)
	ch := channel(t, c.Hosts[1])
	mustDeclare(t, ch, "pinned", nil)
	nodes.Must(ch.QueueDeclare("transient", false, false, false, false, nil))(t)
	nodes.Must(ch.QueueDeclare("exclusive", true, false, true, false, nil))(t)
	admin := kadm.NewClient(kafka(t, c.Hosts[1]+":9092"))
	nodes.Must(admin.CreateTopic(t.Context(), 1, 1, nil, "one"))(t)
	nodes.Must(admin.CreateTopic(t.Context(), 1, 2, nil, "two"))(t)
	nodes.Must(nodes.Trine("broker", "alter", "broker-2", "--mode", "single", "--http", c.Hosts[1]+":15672"))(t)
	c.RocketTopic(t, "trades", 1, 2)
	mustDeclare(t, ch, "altered", nil)
	nodes.Must(admin.CreateTopic(t.Context(), 1, -1, nil, "altered"))(t)
	c.RocketTopic(t, "altered", 1, 3)
	for _, name := range alteredStreams {
		nodes.Must(nodes.Trine("stream", "alter", name, "--mode", "primary", "--replicas", "2", "--http", c.Hosts[1]+":15672"))(t)
	}
	return map[string]replication{"amqp/q/%2F/pinned": oneReplica, "amqp/q/%2F/transient": oneReplica, "amqp/q/%2F/exclusive": oneReplica,
		"kafka/one/0": oneKafkaReplica, "kafka/two/0": {"insync", 2, 1}, "rocket/trades/broker-2/0": oneReplica}
}

func TestDefaultReplicasConvertARunningCluster(t *testing.T) {
	s := nodes.NewServers(t, nodes.Hosts(0, 3), func(*launch.Node) []string { return nil })
	s.Start(t, time.Minute)
	w, asked := startDefaultWriters(t, s.Cluster), s.Hosts[1]
	explicit := createExplicitSubjects(t, s.Cluster)
	awaitReplication(t, asked, map[string]replication{defaultQueue: oneReplica, defaultPartition: oneKafkaReplica, defaultRocketQueue: oneReplica})
	for _, name := range alteredStreams {
		explicit[name] = replication{"primary", 2, 1}
	}
	awaitReplication(t, asked, explicit)
	awaitStatusText(t, asked, "run trine cluster replicas 3")

	expectOutput(t, asked, "This will copy 1 classic queue, 1 Kafka partition, 1 RocketMQ queue", "cluster", "replicas", "3")
	expectOutput(t, asked, "one replica: 1 classic queue, 1 Kafka partition, 1 RocketMQ queue", "cluster", "replicas")
	replicated := map[string]replication{defaultQueue: threeUnderRaft, defaultPartition: threeKafkaReplicas, defaultRocketQueue: threeUnderRaft}
	awaitReplication(t, asked, replicated)
	awaitReplication(t, asked, explicit)
	var queue struct{ Type string }
	nodes.Check(t, nodes.API(asked, "GET", "guest:guest", "queues/%2F/orders", nil, &queue))
	if queue.Type != "classic" {
		t.Errorf("the queue has the type %q, want classic", queue.Type)
	}

	// Node 1 had the only replicas. After its restart, it applies the configuration again, and must not remove any.
	s.Nodes[:1].Kill()
	w.awaitWrites(t)
	nodes.Check(t, s.Nodes[0].Start())
	awaitReplication(t, asked, replicated)

	expectOutput(t, asked, "will keep only one replica", "cluster", "replicas", "1")
	awaitReplication(t, asked, map[string]replication{defaultQueue: oneReplica, defaultPartition: {"insync", 3, 1}, defaultRocketQueue: oneReplica})
	w.awaitWrites(t)
	w.expectNoLoss(t)
}

func TestDefaultReplicasGrowWithTheCluster(t *testing.T) {
	const witness = 4
	hosts := nodes.Hosts(0, 4)
	s := nodes.NewServers(t, hosts, func(n *launch.Node) []string {
		n.Peers = []string{"1=" + launch.Address(hosts[0], "listen")}
		if n.ID == witness {
			return []string{"--roles", "witness"}
		}
		return nil
	})
	s.UseDefaultReplicas()
	start := func(ids ...int) {
		for _, id := range ids {
			nodes.Check(t, s.Nodes[id-1].Start())
			nodes.Check(t, s.Nodes[id-1:id].WaitReady(t.Context(), time.Minute))
		}
	}
	start(1)
	(&nodes.Cluster{Hosts: hosts[:1]}).SetFailureTimeout(t, nodes.LongFailureTimeout)
	w := startDefaultWriters(t, &nodes.Cluster{Hosts: hosts[:2]})

	start(2, witness)
	two := map[string]replication{defaultQueue: {"majority", 2, 0}, defaultPartition: {"insync", 2, 1}, defaultRocketQueue: {"majority", 2, 0}}
	awaitReplication(t, hosts[1], two)
	awaitStatusText(t, hosts[1], "OK ", "3 can survive the failure of any node")
	if out := nodes.Must(nodes.Trine("broker", "list", "--http", hosts[1]+":15672"))(t); strings.Contains(out, "can be placed") {
		t.Errorf("the brokers have a warning, although the witness votes:\n%s", out)
	}
	s.Nodes[:1].Kill()
	w.awaitWrites(t)
	start(1)
	awaitReplication(t, hosts[1], two)

	start(3)
	awaitReplication(t, hosts[1], map[string]replication{defaultQueue: threeUnderRaft, defaultPartition: threeKafkaReplicas,
		defaultRocketQueue: threeUnderRaft})
	w.awaitWrites(t)
	w.expectNoLoss(t)
}

func TestTwoNodesStayAvailableWithoutTheSecond(t *testing.T) {
	hosts := nodes.Hosts(0, 3)
	s := nodes.NewServers(t, hosts, func(n *launch.Node) []string {
		n.Peers = []string{"1=" + launch.Address(hosts[0], "listen")}
		return nil
	})
	s.UseDefaultReplicas()
	start := func(id int) {
		nodes.Check(t, s.Nodes[id-1].Start())
		nodes.Check(t, s.Nodes[id-1:id].WaitReady(t.Context(), time.Minute))
	}
	start(1)
	start(2)
	(&nodes.Cluster{Hosts: hosts[:1]}).SetFailureTimeout(t, nodes.LongFailureTimeout)
	w := startDefaultWriters(t, &nodes.Cluster{Hosts: hosts[:2]})
	two := map[string]replication{defaultQueue: {"mirror", 2, 1}, defaultPartition: {"insync", 2, 1}, defaultRocketQueue: {"mirror", 2, 1}}
	for range 2 {
		awaitReplication(t, hosts[0], two)
		s.Nodes[1:2].Kill()
		w.awaitWrites(t)
		start(2)
	}
	start(3)
	awaitReplication(t, hosts[0], map[string]replication{defaultQueue: threeUnderRaft, defaultRocketQueue: threeUnderRaft})
	w.expectNoLoss(t)
}

func TestQueueSurvivesTheFailureOfANewReplicaDuringItsConversion(t *testing.T) {
	s := nodes.NewServers(t, nodes.Hosts(0, 3), func(*launch.Node) []string { return nil })
	s.Start(t, time.Minute)
	var leader int
	s.Until(t, 1, func(status *nodes.Status) error {
		for _, n := range status.Nodes {
			if n.Leads {
				leader = n.Node - 1
				return s.Whole(status)
			}
		}
		return errors.New("the metadata has no leader")
	})
	home, fast, slow := s.Hosts[leader], (leader+1)%3, s.Nodes[(leader+2)%3]
	ch := channel(t, home)
	mustDeclare(t, ch, "orders", nil)
	nodes.Publish(t, ch, "orders", []string{"first"})

	// One new replica catches up and fails, before the other one has received anything.
	slow.Signal(syscall.SIGSTOP)
	var changing sync.WaitGroup
	defer changing.Wait()
	changing.Go(func() { // the change takes effect, but its response waits for the paused node and may time out
		_ = nodes.API(home, "PUT", "guest:guest", "trine/v1/cluster/replicas", `{"replicas":3}`, nil)
	})
	replicasTestTimeout.Eventually(t, func() error {
		var streams []describedStream
		err := nodes.API(home, "GET", "guest:guest", "trine/v1/streams?prefix=amqp/q/", nil, &streams)
		if err == nil && streams[0].InSync < 2 {
			err = fmt.Errorf("no new replica is in sync: %+v", streams[0])
		}
		return err
	})
	s.Nodes[fast : fast+1].Kill()
	slow.Signal(syscall.SIGCONT)

	nodes.Publish(t, ch, "orders", []string{"second"})
	nodes.Check(t, s.Nodes[fast].Start())
	awaitReplication(t, home, map[string]replication{defaultQueue: threeUnderRaft})
}

// releaseWithOneReplica is the commit of release 0.13.0, whose clusters keep one replica by default.
const releaseWithOneReplica = "37acdd4d"

func TestUpgradedClusterReplicatesUnlessItChoseOneReplica(t *testing.T) {
	single := map[string]replication{defaultQueue: oneReplica, defaultPartition: oneKafkaReplica, defaultRocketQueue: oneReplica}
	replicated := map[string]replication{defaultQueue: threeUnderRaft, defaultPartition: threeKafkaReplicas, defaultRocketQueue: threeUnderRaft}
	for name, c := range map[string]struct {
		flags []string
		want  map[string]replication
	}{"no setting": {nil, replicated}, "one replica": {[]string{"--replicas", "1"}, single}} {
		t.Run(name, func(t *testing.T) {
			s := nodes.NewServers(t, nodes.Hosts(0, 3), func(*launch.Node) []string { return c.flags })
			s.UseDefaultReplicas()
			current := s.Nodes[0].Program
			for _, p := range s.Nodes {
				p.Program = nodes.BuildRelease(t, releaseWithOneReplica)
			}
			s.Start(t, time.Minute)
			w := startDefaultWriters(t, s.Cluster)
			for i, p := range s.Nodes {
				nodes.Check(t, s.Nodes[i:i+1].Stop(syscall.SIGTERM, time.Minute))
				p.Program = current
				nodes.Check(t, p.Start())
				nodes.Check(t, s.Nodes.WaitReady(t.Context(), time.Minute))
			}
			w.awaitWrites(t)
			awaitReplication(t, s.Hosts[1], single)

			replicasTestTimeout.Eventually(t, func() error { // each node must have advertised its release
				_, err := nodes.Trine("cluster", "raise", "--http", s.Hosts[1]+":15672")
				return err
			})
			expectOutput(t, s.Hosts[1], fmt.Sprint("number of replicas is ", c.want[defaultQueue].replicas), "cluster", "replicas")
			awaitReplication(t, s.Hosts[1], c.want)
			w.awaitWrites(t)
			w.expectNoLoss(t)
		})
	}
}
