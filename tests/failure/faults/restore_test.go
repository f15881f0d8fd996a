package faults

import (
	"context"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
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
