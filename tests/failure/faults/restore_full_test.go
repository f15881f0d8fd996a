//go:build full

package faults

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"trine/tests/support/nodes"
)

func TestBackupReadsReplicasWhileTheirLeaderIsDown(t *testing.T) {
	c := dev(t, 3)
	c.SetBroker(t, 1, "brokerRole=SYNC_MASTER")
	c.RocketTopic(t, "trades", 2, 1)
	p := c.RocketProducer(t, "traders")
	for _, text := range lines(0, 10) {
		nodes.RocketSend(t, p, nodes.RocketMessages("trades", text)...)
	}
	cl := kafka(t, c.Addresses("9092", 1))
	for _, mode := range []string{"in-sync", "majority"} {
		topic(t, cl, mode, mode)
		produce(t, cl, mode, lines(0, 10))
	}
	c.Until(t, 1, c.Whole)
	c.Do(t, "kill", 1)
	for _, host := range c.Hosts[1:] { // one of them has no replica of the RocketMQ topic
		out, _ := nodes.Trine("backup", "create", filepath.Join(t.TempDir(), "b.trinebackup"), "--http", host+":15672")
		if !strings.Contains(out, "3 topics, 0 queues, 30 messages") || !strings.Contains(out, "taken from a follower") {
			t.Errorf("through %s: %s", host, out)
		}
	}
}

// The node is killed later and later, until a restore gets past its commit.
func TestRestoreIsAtomicWhenItsNodeIsKilled(t *testing.T) {
	const complete = "topics [jobs], offset 1, bound true"
	c := dev(t, 1)
	for _, flags := range [][]string{nil, {"--force"}} {
		before := restoredState(t, c)
		for delay := 20 * time.Millisecond; ; delay *= 2 {
			result := make(chan error)
			go func() {
				_, err := nodes.Trine(append([]string{"backup", "restore", earlierBackup, "--http", c.Hosts[0] + ":15672"}, flags...)...)
				result <- err
			}()
			time.Sleep(delay)
			c.Do(t, "kill", 1)
			err := <-result
			c.Do(t, "start", 1)
			after := restoredState(t, c)
			t.Logf("%v: killed after %v: %s", flags, delay, after)
			if after == complete {
				break
			}
			if after != before || err == nil || delay > 10*time.Second {
				t.Fatalf("got %q, want %q or, after an error, %q", after, complete, before)
			}
		}
		var later kadm.Offsets // what the next round must replace
		later.AddOffset("jobs", 0, 3, -1)
		if err := errors.Join(kadm.NewClient(kafka(t, c.Addresses("9092", 0))).CommitAllOffsets(t.Context(), "billing", later),
			channel(t, c.Hosts[0]).ExchangeDelete("shop", false, false)); err != nil {
			t.Fatal(err)
		}
	}
}

// restoredState describes what clients see of the objects in earlierBackup.
func restoredState(t *testing.T, c *nodes.Cluster) (state string) {
	t.Helper()
	adm := kadm.NewClient(kafka(t, c.Addresses("9092", 0)))
	defer adm.Close()
	await(t, "the node", func() error {
		topics, err := adm.ListTopics(t.Context())
		if err != nil {
			return err
		}
		offsets, err := adm.FetchOffsets(t.Context(), "billing")
		if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return err
		}
		var bindings []struct{ Source string }
		err = c.API("GET", "guest:guest", "bindings/%2F", "", &bindings)
		state = fmt.Sprint("topics ", topics.Names(), ", offset ", offsets["jobs"][0].At,
			", bound ", slices.Contains(bindings, struct{ Source string }{"shop"}))
		return err
	})
	return state
}
