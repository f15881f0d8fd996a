//go:build full

package standby

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/standby/driver"
	"trine/tests/migration/standby/site"
)

func TestSiteLossIsRecoverable(t *testing.T) {
	t.Parallel()
	east, west := site.Start(t, site.Options{Nodes: 3}), site.Start(t, site.Options{Nodes: 1})
	east.Run(t, "topic", "create", "clicks", "--replicas", "3")
	east.Run(t, "topic", "create", "events", "--protocol", "rocketmq", "--queues", "1", "--broker", "broker-2")
	east.Run(t, "queue", "create", "jobs", "--type", "quorum")
	names := []string{"clicks", "events", "jobs"}
	for _, name := range names {
		east.Feed(t, "1\n2\n", "produce", name)
	}
	mustHave(t, east, "1", "clicks", "--group", "readers", "--count", "1")
	mustHave(t, east, "1", "jobs", "--count", "1")
	west.Follow(t, east)
	checkRefusesClients(t, west)
	checkBackupOfStandby(t, west)

	west.Run(t, "link", "pause", site.Link)
	writeLostData(t, east)
	east.Kill()
	var result driver.Result
	if err := json.Unmarshal([]byte(west.Run(t, "link", "promote", site.Link, "--yes", "--json")), &result); err != nil ||
		result.Report == nil || result.Report.CopiedAt == 0 || len(result.Report.Objects) != len(names) {
		t.Errorf("unexpected result of the promotion: %+v, %v", result.Report, err)
	}
	mustContain(t, west.Run(t, "link", "report", site.Link, "--all"), "kafka topic clicks, partition 0", "queue jobs")
	mustFail(t, west, "", "would accept writes if it came back", "link", "delete", site.Link, "--yes")
	mustHave(t, west, "2", "clicks", "--group", "readers")
	for _, name := range names {
		west.Feed(t, "new\n", "produce", name)
	}

	restartWithoutServing(t, east)
	mustContain(t, east.Run(t, "link", "rejoin", site.Link, "--yes", "--json"), "has set aside")
	east.Run(t, "link", "rejoin", site.Link, "--yes") // repeating it changes nothing
	east.AwaitCopied(t)
	mustContain(t, east.Run(t, "link", "lost"), "rocketmq topic events", "created or changed: user late")
	_, backup := call(t, east, "GET", "/api/trine/v1/backup", as("guest"))
	if listed := backup + east.Run(t, "queue", "list") + east.Run(t, "topic", "list") + east.Run(t, "status", "--at-risk"); strings.Contains(listed, "lost/") {
		t.Error("a backup or a listing contains the streams that were set aside")
	}
	mustContain(t, east.Run(t, "link", "lost", "export", "clicks", "--open-transactions"), `"body":"open"`)
	for _, name := range names {
		west.Feed(t, east.Run(t, "link", "lost", "export", name), "produce", name, "--format", "json")
	}
	east.Run(t, "link", "lost", "discard", "--all", "--yes")
	if out := east.Run(t, "link", "lost"); out != "No lost messages.\n" {
		t.Errorf("after discarding everything: %s", out)
	}

	east.AwaitCopied(t)
	east.Run(t, "link", "switch", site.Link)
	mustHave(t, east, "1 2 new committed plain", "clicks")
	mustHave(t, east, "1 2 new lost", "events")
	mustHave(t, east, "2 new unacknowledged", "jobs")
}

// writeLostData writes what a paused standby does not get.
func writeLostData(t *testing.T, s *site.Site) {
	client := kafkaClient(t, s.Cluster, kgo.TransactionalID("writer"), kgo.DefaultProduceTopic("clicks"))
	for _, outcome := range []string{"aborted", "committed", "open"} {
		err := client.BeginTransaction()
		if err == nil {
			err = client.ProduceSync(t.Context(), kgo.StringRecord(outcome)).FirstErr()
		}
		if err == nil && outcome != "open" {
			err = client.EndTransaction(t.Context(), outcome == "committed")
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	s.Feed(t, "plain\n", "produce", "clicks")
	s.Feed(t, "lost\n", "produce", "events")
	s.Feed(t, "acknowledged\nunacknowledged\n", "produce", "jobs")
	mustHave(t, s, "2 acknowledged", "jobs", "--count", "2")
	s.Feed(t, "password", "user", "create", "late")
}

// checkRefusesClients checks that every client port resets a connection without waiting for a request. Kafka's port
// refers clients to the primary instead, which package protocols tests.
func checkRefusesClients(t *testing.T, s *site.Site) {
	for _, port := range []string{"5672", "9876", "10911", "10909", "8081"} {
		conn, err := net.Dial("tcp", net.JoinHostPort(s.Hosts[0], port))
		if err == nil {
			_ = conn.SetReadDeadline(time.Now().Add(5 * time.Second))
			_, err = conn.Read(make([]byte, 1))
			_ = conn.Close()
		}
		if err == nil || !strings.Contains(err.Error(), syscall.ECONNRESET.Error()) {
			t.Errorf("port %s: got %v, want a reset", port, err)
		}
	}
	mustFail(t, s, "x\n", "this cluster is the standby", "produce", "clicks", "--retry-timeout", "1ms")
}

func checkBackupOfStandby(t *testing.T, standby *site.Site) {
	file := filepath.Join(t.TempDir(), "backup")
	standby.Run(t, "backup", "create", file)
	mustFail(t, standby, "", "restore the backup on the primary", "backup", "restore", file, "--force")
	restored := site.Start(t, site.Options{Nodes: 1})
	defer restored.Kill()
	restored.Run(t, "backup", "restore", file)
	for name, want := range map[string]string{"clicks": "1 2 3", "events": "1 2 3", "jobs": "2 3"} {
		restored.Feed(t, "3\n", "produce", name)
		mustHave(t, restored, want, name)
	}
}

// restartWithoutServing restarts a former primary while clients keep trying to connect to it.
func restartWithoutServing(t *testing.T, s *site.Site) {
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	for _, host := range s.Hosts {
		clients.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(2 * time.Millisecond) {
				if conn, err := amqp.Dial("amqp://guest:guest@" + host); err == nil {
					t.Errorf("%s has served a client", host)
					_ = conn.Close()
					return
				}
			}
		})
	}
	s.Restart(t)
	s.AwaitPhase(t, "fenced")
	if err := s.Nodes.WaitReady(t.Context(), site.Timeout); err != nil {
		t.Errorf("trine dev could not start a fenced cluster: %v", err)
	}
	if err := s.Ready(1, ""); !strings.Contains(fmt.Sprint(err), "fenced") {
		t.Errorf("/readyz on a fenced cluster: %v", err)
	}
}
