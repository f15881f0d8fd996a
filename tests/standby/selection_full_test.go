//go:build full

package standby

import (
	"context"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/standby/site"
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

	west.Follow(t, east, "--topic", "pay-*", "--queue", "pay-*")
	mustFail(t, west, "x\n", "0 messages acknowledged", "produce", "pay-log", "--retry-timeout", "1ms")
	west.Feed(t, "west\n", "produce", "local")
	west.Run(t, "link", "switch", site.Link)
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
