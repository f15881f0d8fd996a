//go:build full

package faults

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/launch"
	"trine/tests/support/nodes"
)

const mebibyte = 1 << 20

func TestNewReplicasWaitForDiskSpace(t *testing.T) {
	s := nodes.NewServers(t, nodes.Hosts(0, 3), func(*launch.Node) []string { return nil })
	for n := 1; n <= 3; n++ {
		onDiskOfSize(t, s.Node(n), 512*mebibyte)
	}
	s.Start(t, time.Minute)
	w, asked := startDefaultWriters(t, s.Cluster), s.Hosts[1]
	producer := kafka(t, asked+":9092", kgo.ProducerBatchCompression(kgo.NoCompression()))
	nodes.Must(kadm.NewClient(producer).CreateTopic(t.Context(), 1, -1, nil, "large"))(t)
	for range 120 {
		nodes.Check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "large", Value: make([]byte, mebibyte/2)}).FirstErr())
	}
	var freeSpace []func()
	for n := 1; n <= 3; n++ {
		freeSpace = append(freeSpace, fill(t, s.Node(n), 150*mebibyte)) // 96 MiB are reserved
	}
	const large = "kafka/large/0"
	request := func() {
		out, err := nodes.Trine("cluster", "replicas", "3", "--http", asked+":15672")
		if text := fmt.Sprint(out, err); err == nil || !strings.Contains(text, `topic "large" partition 0 are waiting for disk space: free up`) {
			t.Fatalf("the command does not report the missing space: %s", text)
		}
		awaitReplication(t, asked, map[string]replication{defaultQueue: threeUnderRaft, large: oneKafkaReplica})
		awaitStatusText(t, asked, "DEGRADED", "waiting for disk space")
		w.awaitWrites(t)
	}
	request()

	expectOutput(t, asked, "The default number of replicas is 1", "cluster", "replicas", "1")
	awaitStatusText(t, asked, "OK ")

	request()
	for _, free := range freeSpace {
		free()
	}
	awaitReplication(t, asked, map[string]replication{large: threeKafkaReplicas})
	w.expectNoLoss(t)
}

func TestReplicationFactorOfATopic(t *testing.T) {
	s := nodes.NewServers(t, nodes.Hosts(0, 3), func(*launch.Node) []string { return []string{"--replicas", "3", "--kafka-min-replicas", "2"} })
	s.Start(t, time.Minute)
	host := s.Hosts[0]
	created := nodes.Must(kadm.NewClient(kafka(t, host+":9092")).CreateTopic(t.Context(), 2, 1, nil, "events"))(t)
	if created.ReplicationFactor != 2 {
		t.Errorf("the new topic has the replication factor %d, want the minimum of 2", created.ReplicationFactor)
	}
	await := func(want replication) {
		t.Helper()
		awaitReplication(t, host, map[string]replication{"kafka/events/0": want, "kafka/events/1": want})
	}
	await(replication{"insync", 2, 1})

	for args, want := range map[string]string{
		"evnets --replicas 3": `topic "evnets" not found`,
		"events --replicas 4": "the cluster has only 3 nodes",
	} {
		out, err := nodes.Trine(strings.Fields("topic alter " + args + " --http " + host + ":15672")...)
		if err == nil || !strings.Contains(out, want) {
			t.Errorf("trine topic alter %s printed %q (error: %v), want an error with %q", args, out, err, want)
		}
	}
	expectOutput(t, host, "Updated topic", "topic", "alter", "events", "--replicas", "3")
	await(threeKafkaReplicas)
	nodes.Must(nodes.Trine("stream", "alter", "kafka/events/1", "--min-in-sync", "1", "--http", host+":15672"))(t)
	expectOutput(t, host, "writes to kafka/events/1 require only 1", "topic", "describe", "events")
	nodes.Must(nodes.Trine("stream", "alter", "kafka/events/1", "--mode", "default", "--http", host+":15672"))(t)
	await(threeKafkaReplicas)

	expectOutput(t, host, "Updated topic", "topic", "alter", "events", "--replicas", "1")
	for _, n := range []string{"1", "3"} {
		expectOutput(t, host, "default number of replicas is "+n, "cluster", "replicas", n)
	}
	await(oneKafkaReplica)
}

// The third node is down, so a DLedger group would have two voters, and stop with either one.
func TestBrokerWithASlaveWaitsForAThirdReplica(t *testing.T) {
	s := nodes.NewServers(t, nodes.Hosts(0, 3), func(*launch.Node) []string { return nil })
	s.Start(t, time.Minute)
	host := s.Hosts[0]
	nodes.Must(nodes.Trine("broker", "alter", "broker-1", "--mode", "async", "--http", host+":15672"))(t)
	s.RocketTopic(t, "trades", 1, 1)
	awaitReplication(t, host, map[string]replication{defaultRocketQueue: {"primary", 2, 1}})
	s.Nodes[2:].Kill()
	awaitStatusText(t, host, "node 3")

	nodes.Must(nodes.Trine("broker", "alter", "broker-1", "--mode", "dledger", "--http", host+":15672"))(t)
	replicasTestTimeout.Eventually(t, func() error {
		var streams []describedStream
		nodes.Check(t, nodes.API(host, "GET", "guest:guest", "trine/v1/streams?name="+defaultRocketQueue, nil, &streams))
		if streams[0].Mode != "mirror" {
			return fmt.Errorf("the queue is not in the interim mode: %+v", streams[0])
		}
		return nil
	})
	nodes.Check(t, s.Nodes[2].Start())
	awaitReplication(t, host, map[string]replication{defaultRocketQueue: threeUnderRaft})
}
