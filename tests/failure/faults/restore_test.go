package faults

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
	"trine/tests/support/testtier"
)

// earlierBackup was written by release eff709f. Its topic jobs has three records and is shared with AMQP and RocketMQ.
// The consumer group billing is at offset 1, and the share group workers at 2. The exchange shop routes the key k to
// the queue mail, which has one message.
const earlierBackup = "../../../internal/backup/archive/testdata/eff709f.trinebackup"

// laterBackup has the same contents, and was written by release 66fddf6e.
const laterBackup = "../../../internal/backup/archive/testdata/66fddf6e.trinebackup"

func TestBackupOfEarlierReleaseRestoresWithEveryKindOfGroup(t *testing.T) {
	c := dev(t, 1)
	for _, flags := range [][]string{{earlierBackup}, {earlierBackup, "--force"}, {laterBackup, "--force"}} {
		out, err := nodes.Trine(append([]string{"backup", "restore", "--http", c.Hosts[0] + ":15672"}, flags...)...)
		if err != nil || strings.Contains(out, "Note:") {
			t.Fatal(flags, out, err)
		}
		servers := c.Addresses("9092", 0)
		same(t, "jobs", everything(t, servers, "jobs", 3), []string{"job 0", "job 1", "job 2"})
		at, err := kadm.NewClient(kafka(t, servers)).FetchOffsets(t.Context(), "billing")
		if err != nil || at["jobs"][0].At != 1 {
			t.Errorf("%v: the consumer group is at %+v, %v", flags, at, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		worker := kafka(t, servers, kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
		if rs := worker.PollRecords(ctx, 1).Records(); len(rs) != 1 || rs[0].Offset != 2 {
			t.Errorf("%v: the share group continues with %v", flags, rs)
		}
		worker.Close()
		cancel()

		ch := channel(t, c.Hosts[0])
		if _, err := ch.QueueDeclarePassive("jobs", true, false, false, false, nil); err != nil {
			t.Fatalf("%v: the topic is not shared: %v", flags, err)
		}
		if err := ch.Confirm(false); err != nil {
			t.Fatal(err)
		}
		sent, err := ch.PublishWithDeferredConfirm("shop", "k", false, false, amqp.Publishing{Body: []byte("second")})
		if err != nil || !sent.Wait() {
			t.Fatal("publishing failed: ", err)
		}
		for _, want := range []string{"first", "second"} {
			if d, ok, err := ch.Get("mail", true); err != nil || !ok || string(d.Body) != want {
				t.Errorf("%v: got %q, %v from the queue, want %q", flags, d.Body, err, want)
			}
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

// The node is killed later and later, until a restore gets past its commit.
func TestRestoreIsAtomicWhenItsNodeIsKilled(t *testing.T) {
	testtier.Slow(t)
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
