package faults

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
)

func TestMinInSyncFollowsTheReplicationFactor(t *testing.T) {
	c := dev(t, 3)
	admin := kadm.NewClient(kafka(t, c.Address(1, "kafka")))
	// change runs a subcommand of trine stream, and waits until the partition has the given replicas and minimum.
	change := func(topic, command string, replicas, minimum int) {
		t.Helper()
		name := "kafka/" + topic + "/0"
		nodes.Must(nodes.Trine(append(strings.Fields("stream "+command), name, "--http", c.Address(1, "http"))...))(t)
		c.Until(t, 1, func(status *nodes.Status) error {
			for _, s := range status.Streams {
				if s.Name == name && (len(s.Members) != replicas || s.InSync != replicas || s.MinInSync != minimum) {
					return fmt.Errorf("after %q, %s has %d of %d replicas in sync and a minimum of %d, want %d and a minimum of %d",
						command, name, s.InSync, len(s.Members), s.MinInSync, replicas, minimum)
				}
			}
			return nil
		})
	}
	for _, topic := range []string{"altered", "moved", "overridden"} {
		nodes.Must(admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"min.insync.replicas": new("2")}, topic))(t)
	}

	change("altered", "alter --replicas 3", 3, 2)
	change("altered", "alter --replicas 1", 1, 1)
	change("altered", "alter --replicas 2", 2, 2)
	change("altered", "move --to 1,3", 2, 2)

	for args, want := range map[string]string{
		"move kafka/moved/0 --to 1,9":             "node 9 is not a member",
		"move kafka/moved/0 --to 1,1":             "listed more than once",
		"move kafka/moved/0 --to 1,2,3,4,5,6,7,8": "too many nodes",
		"move kafka/moved --to 1,2":               `specify a partition, such as "kafka/moved/0"`,
	} {
		output, err := nodes.Trine(append(strings.Fields("stream "+args), "--http", c.Address(1, "http"))...)
		if err == nil || !strings.Contains(output+err.Error(), want) {
			t.Errorf("trine stream %s printed %q (error: %v), want an error with %q", args, output, err, want)
		}
	}
	change("moved", "alter --flush each", 1, 1) // the refused moves have changed nothing
	change("moved", "move --to 1,2,3", 3, 2)
	change("moved", "move --to 1", 1, 1)
	change("moved", "move --to 1,3", 2, 2)

	change("overridden", "alter --replicas 2 --min-in-sync 1", 2, 1)
	change("overridden", "alter --replicas 3", 3, 1)
	change("overridden", "alter --min-in-sync 3", 3, 3)
	change("overridden", "move --to 1", 1, 3)
	if status, err := nodes.Trine("status", "--http", c.Address(1, "http")); strings.Contains(status, "read-only") {
		t.Errorf("a partition with fewer replicas than its minimum accepts writes, but the status (error: %v) is:\n%s", err, status)
	}

	c.Do(t, "kill", 3)
	producer := kafka(t, c.Address(1, "kafka"), kgo.DisableIdempotentWrite(), kgo.RecordRetries(1))
	for _, topic := range []string{"altered", "moved"} {
		await(t, "a refused write to "+topic, func() error {
			err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr()
			if err == nil {
				t.Fatalf("topic %s acknowledged a record with one replica", topic)
			}
			if errors.Is(err, kerr.NotEnoughReplicas) {
				return nil
			}
			return err
		})
	}
}

func TestUnusedQueueCanMoveToFewerReplicas(t *testing.T) {
	c := dev(t, 3)
	ch := channel(t, c.Hosts[0])
	nodes.Must(ch.QueueDeclare("unused", true, false, false, false, amqp.Table{"x-queue-type": "quorum"}))(t)
	nodes.Must(nodes.Trine("stream", "move", "amqp/q/%2F/unused", "--to", "3", "--http", c.Hosts[0]+":15672"))(t)
	nodes.Publish(t, ch, "unused", []string{"first"})
}
