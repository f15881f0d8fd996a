//go:build full

package standby

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/migration/standby/site"
)

func TestSelectionLeavesTheRestAlone(t *testing.T) {
	t.Parallel()
	east, west := site.Start(t, site.Options{Nodes: 1}), site.Start(t, site.Options{Nodes: 1})
	east.Run(t, "topic", "create", "pay-log")
	east.Run(t, "queue", "create", "pay-jobs")
	for _, s := range []*site.Site{east, west} {
		s.Run(t, "topic", "create", "local")
		conn, err := amqp.Dial("amqp://guest:guest@" + s.Hosts[0])
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			if err := conn.Close(); err != nil {
				t.Errorf("a client of %s was disconnected: %v", s.Hosts[0], err)
			}
		}()
	}
	east.Feed(t, "1\n2\n", "produce", "pay-log")
	east.Feed(t, "1\n2\n", "produce", "pay-jobs")
	mustHave(t, east, "1", "pay-log", "--group", "readers", "--count", "1")
	mustHave(t, east, "1", "pay-jobs", "--count", "1")
	mustFail(t, west, "guest", "local", west.CreateArgs(east, "--topic", "*")...)

	west.Follow(t, east, "--topic", "pay-*", "--queue", "pay-*", "--topic", "typo-*")
	west.Run(t, "topic", "create", "pay-own")
	mustContain(t, west.Run(t, "link", "status", site.Link), `"typo-*" matches no topic`, "Conflict:", "pay-own")
	west.Run(t, "topic", "delete", "pay-own", "--yes")
	mustFail(t, west, "x\n", "copy on a standby", "produce", "pay-jobs", "--retry-timeout", "1ms")
	mustFail(t, west, "x\n", "0 messages acknowledged", "produce", "pay-log", "--retry-timeout", "1ms")
	west.Feed(t, "west\n", "produce", "local")
	west.Run(t, "link", "switch", site.Link)
	if !east.AwaitPhase(t, "standby").Ready {
		t.Error("the former primary does not count as a complete copy after the switch")
	}
	mustFail(t, east, "x\n", "0 messages acknowledged", "produce", "pay-log", "--retry-timeout", "1ms")
	east.Feed(t, "east\n", "produce", "local")
	west.Feed(t, "3\n", "produce", "pay-log")

	mustHave(t, west, "2 3", "pay-log", "--group", "readers")
	mustHave(t, west, "2", "pay-jobs")
	east.AwaitCopied(t)
	mustHave(t, east, "1 2 3", "pay-log")
	mustHave(t, east, "east", "local")
	mustHave(t, west, "west", "local")
}

func TestStandbyServesReadsOnRequest(t *testing.T) {
	t.Parallel()
	east := site.Start(t, site.Options{Nodes: 1})
	west := site.Start(t, site.Options{Nodes: 1})
	east.Run(t, "topic", "create", "clicks")
	west.Follow(t, east, "--serve-reads")
	reader := kafkaClient(t, west.Cluster, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"clicks": {0: kgo.NewOffset().AtStart()}}))
	east.Feed(t, "1\n", "produce", "clicks")
	ctx, cancel := context.WithTimeout(t.Context(), site.Timeout)
	defer cancel()
	for records := 0; records == 0; records = reader.PollFetches(ctx).NumRecords() {
		if ctx.Err() != nil {
			t.Fatal("the standby has served no record")
		}
	}
	if west.Ready(1, "?role=primary") == nil {
		t.Error("a standby that serves reads passes /readyz?role=primary")
	}
}

func TestCopyingObeysTheRateAndMemoryLimits(t *testing.T) {
	t.Parallel()
	const messages, size, rate = 6, 6 << 20, 12 << 20 // each message is larger than a fetch
	east := site.Start(t, site.Options{Nodes: 1, Flags: []string{"--memory-max", "128MiB"}})
	west := site.Start(t, site.Options{Nodes: 1, Flags: []string{"--memory-max", "128MiB", "--outbound-rate-max", fmt.Sprint(rate)}})
	east.Run(t, "queue", "create", "large")
	file := filepath.Join(t.TempDir(), "body")
	body := make([]byte, size)
	_, _ = rand.Read(body) // never fails
	if err := os.WriteFile(file, body, 0o600); err != nil {
		t.Fatal(err)
	}
	for range messages {
		east.Run(t, "produce", "large", file)
	}
	began := time.Now()
	west.Follow(t, east)
	if took, least := time.Since(began), (messages-1)*size/rate*time.Second; took < least {
		t.Errorf("the copy took %v, but the rate limit requires at least %v", took, least)
	}
	west.Run(t, "link", "switch", site.Link)
	if west.Run(t, "consume", "large", "--ack", "--delimiter", "") != strings.Repeat(string(body), messages) {
		t.Error("the standby has different messages")
	}
}

func TestShovelsRunOnlyOnThePrimary(t *testing.T) {
	t.Parallel()
	east, west := site.Start(t, site.Options{Nodes: 1}), site.Start(t, site.Options{Nodes: 1})
	east.Run(t, "shovel", "create", "move", "--src-queue", "from", "--dest-queue", "to", "--set", "reconnect-delay=0")
	awaitShovel := func(s *site.Site, want string) {
		t.Helper()
		site.Eventually(t, func() error {
			if out := s.Run(t, "shovel", "list"); !strings.Contains(out, want) {
				return fmt.Errorf("%q is missing in: %s", want, out)
			}
			return nil
		})
	}
	awaitShovel(east, " running  ")
	west.Follow(t, east)
	west.Run(t, "link", "switch", site.Link)
	awaitShovel(east, "not the primary")
	awaitShovel(west, "trine shovel start move")
	if out := east.Run(t, "status"); strings.Contains(out, "shovel") {
		t.Errorf("a standby warns about its shovel: %s", out)
	}
	east.Run(t, "link", "switch", site.Link)
	awaitShovel(east, " running  ")
	east.Feed(t, "1\n", "produce", "from")
	mustHave(t, east, "1", "to", "--follow", "--count", "1")
}
