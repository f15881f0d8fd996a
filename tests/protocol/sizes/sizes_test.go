//go:build full

package sizes

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

// name is the name of the queue or topic.
const name = "largest"

// client uses one protocol. Each call makes a new connection, to the given node or to the one that it refers to.
type client struct {
	protocol string
	bodyMax  int
	refusal  string // part of the error for a larger body
	send     func(ctx context.Context, host string, body []byte) error
	peek     func(ctx context.Context, host string) ([]byte, error) // returns the first message, and leaves it there
}

// mode creates the queue or topic.
type mode struct {
	name     string
	replicas int
	commands []string
}

type combination struct {
	client
	mode
}

func combinations() (all []combination) {
	add := func(modes []mode, clients ...client) {
		for _, c := range clients {
			for _, m := range modes {
				all = append(all, combination{c, m})
			}
		}
	}
	queue := func(kind string) string { return "queue create " + name + " --type " + kind }
	add([]mode{
		{"classic", 1, []string{queue("classic")}},
		{"mirrored", 3, []string{"policy set mirrors --pattern . --definition ha-mode=all", queue("classic")}},
		{"quorum", 3, []string{queue("quorum")}},
	}, amqp091Client, amqp10Client)
	amqp091StreamClient := amqp091Client
	amqp091StreamClient.peek = consumeWith(map[string]any{"x-stream-offset": "first"})
	add([]mode{{"stream", 3, []string{queue("stream")}}}, amqp091StreamClient, amqp10Client, streamClient)

	topic := "topic create " + name + " --partitions 1 --setting max.message.bytes=2147483647 --replicas "
	add([]mode{
		{"single", 1, []string{topic + "1"}},
		{"in-sync", 3, []string{topic + "3 --setting min.insync.replicas=2"}},
		{"majority", 3, []string{topic + "3 --setting trine.mode=majority"}},
	}, kafkaClient)

	broker := func(label string, replicas int, flags string) mode {
		return mode{label, replicas, []string{
			fmt.Sprintf("broker alter %s --setting maxMessageSize=%d --mode %s", rocketBroker, remotingClient.bodyMax, flags),
			"topic create " + name + " --protocol rocketmq --queues 1 --broker " + rocketBroker}}
	}
	add([]mode{broker("single", 1, "single"), broker("async", 2, "async"), broker("sync", 2, "sync"),
		broker("promote", 2, "sync --promote"), broker("strict", 2, "strict"), broker("dledger", 3, "dledger"),
	}, remotingClient, grpcClient)
	return all
}

func TestLargestMessageSurvivesFailoverBackupAndSwitch(t *testing.T) {
	all, seed := combinations(), uint64(time.Now().Unix()/(24*3600))
	if text := os.Getenv("SIZES_SEED"); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("SIZES_SEED=%d", seed)
	rand.New(rand.NewPCG(seed, 0)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	if os.Getenv("SIZES") != "all" {
		all = all[:2]
	}
	for _, c := range all {
		t.Run(c.protocol+"-"+c.mode.name, c.run)
	}
}

func startSite(t *testing.T, size int) *site.Site {
	return site.Start(t, site.Options{Nodes: size, Flags: []string{"--memory-max", "2GiB", "--amqp-settings",
		fmt.Sprintf("max_message_size=%d,stream.frame_max=%d", core.MessageBytesMax, streamFrameMax)}})
}

func (c combination) run(t *testing.T) {
	primary, standby := startSite(t, 3), startSite(t, 1)
	for _, command := range c.commands {
		primary.Run(t, strings.Fields(command)...)
	}
	leader := c.awaitReplicas(t, primary)
	host := primary.Hosts[leader%3] // not the leader's, so that the message also passes between nodes as a request
	standby.Follow(t, primary)

	ctx, cancel := context.WithTimeout(t.Context(), site.Timeout)
	defer cancel()
	body := make([]byte, c.bodyMax+1)
	rand.NewChaCha8([32]byte{}).Read(body) // incompressible
	if err := c.send(ctx, host, body); err == nil || !strings.Contains(err.Error(), c.refusal) {
		t.Fatalf("%d bytes: got %v, want an error with %q", len(body), err, c.refusal)
	}
	body = body[:c.bodyMax]
	if err := c.send(ctx, host, body); err != nil {
		t.Fatalf("%d bytes: %v", len(body), err)
	}
	c.expect(t, "before the failover", host, body)
	standby.AwaitCopied(t)
	if logs := primary.Logs(); strings.Contains(logs, "failed to send message") || strings.Contains(logs, "too large for peer") {
		t.Error("a node could not send a message to another")
	}

	primary.KillNode(leader)
	if c.replicas > 1 {
		c.expect(t, "after the failover", host, body)
	}
	primary.Restart(t)
	c.expect(t, "after the restart", host, body)

	file, restored := filepath.Join(t.TempDir(), "backup"), startSite(t, 1)
	primary.Run(t, "backup", "create", file)
	restored.Run(t, "backup", "restore", file)
	c.expect(t, "after the restore", restored.Hosts[0], body)
	restored.Kill()

	standby.AwaitCopied(t)
	standby.Run(t, "link", "switch", site.Link)
	c.expect(t, "after the switch", standby.Hosts[0], body)
}

// awaitReplicas waits until all replicas of the queue or topic are in sync, and returns its leader.
func (c combination) awaitReplicas(t *testing.T, s *site.Site) (leader int) {
	t.Helper()
	s.Until(t, 1, func(status *nodes.Status) error {
		for _, stream := range status.Streams {
			if slices.Contains(strings.Split(stream.Name, "/"), name) && stream.InSync == c.replicas && !stream.Changing && stream.Leader != 0 {
				leader = stream.Leader
				return nil
			}
		}
		return fmt.Errorf("%s does not have %d replicas in sync: %+v", name, c.replicas, status.Streams)
	})
	return leader
}

func (c combination) expect(t *testing.T, when, host string, body []byte) {
	t.Helper()
	site.Eventually(t, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), site.Timeout/3)
		defer cancel()
		got, err := c.peek(ctx, host)
		if err != nil {
			return fmt.Errorf("%s: %w", when, err)
		}
		if !bytes.Equal(got, body) {
			t.Fatalf("%s: the message has %d bytes, and differs from the %d that were sent", when, len(got), len(body))
		}
		return nil
	})
}
