//go:build full

package s3_test

import (
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/launch"
	"trine/tests/support/nodes"
	"trine/tests/support/seaweedfs"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

func TestSeaweedFS(t *testing.T) {
	setEnv(t) // SeaweedFS would take the variables for an administrator's keys
	endpoint := seaweedfs.Start(t)
	setEnv(t, seaweedfs.Env...)
	t.Run("Contract", func(t *testing.T) { testContract(t, seaweedfs.Bucket, endpoint) })
	t.Run("WrongSecret", func(t *testing.T) {
		t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong-secret")
		expectOutage(t, open(t, "s3://"+seaweedfs.Bucket, endpoint), "SignatureDoesNotMatch")
	})
	t.Run("Node", func(t *testing.T) { testNode(t, "s3://"+seaweedfs.Bucket+"/node", endpoint) })
}

// testNode follows a topic's messages into the bucket, back to a consumer, and out of the bucket.
func testNode(t *testing.T, url, endpoint string) {
	const topic, count = "history", 3000
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	defer cancel()
	await := nodes.Poller{Timeout: patience, Interval: 100 * time.Millisecond}.Await
	flags := []string{"--tier-url", url, "--tier-endpoint", endpoint, "--tier-upload-interval", "200ms", "--unsafe-tier-fast"}
	node := nodes.Serve(t, patience, []string{nodes.Host()}, flags...)[0]
	connect := func(options ...kgo.Opt) *kgo.Client {
		client := nodes.Must(kgo.NewClient(append(options, kgo.SeedBrokers(launch.Address(nodes.Host(), "kafka")))...))(t)
		t.Cleanup(client.Close)
		return client
	}
	producer := connect(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	admin := kadm.NewClient(producer)
	nodes.Must(admin.CreateTopic(ctx, 1, 1, map[string]*string{"remote.storage.enable": new("true"), "local.retention.ms": new("1"),
		"segment.bytes": new("1048576")}, topic))(t)
	value := func(i int) string { return strings.Repeat(fmt.Sprintf("%05d", i), 200) }
	var records []*kgo.Record
	for i := range count {
		records = append(records, kgo.StringRecord(value(i)))
	}
	check(t, producer.ProduceSync(ctx, records...).FirstErr())
	await(t, "the disk to release the messages", func() error {
		offsets, err := admin.ListLocalLogStartOffsets(ctx, topic)
		if start, _ := offsets.Lookup(topic, 0); err != nil || start.Offset != count {
			return fmt.Errorf("local start %+v: %v", start, err)
		}
		return nil
	})

	consumer := connect(kgo.ConsumeTopics(topic))
	for next := 0; next < count; {
		fetches := consumer.PollFetches(ctx)
		check(t, fetches.Err())
		for _, r := range fetches.Records() {
			if r.Offset != int64(next) || string(r.Value) != value(next) {
				t.Fatalf("got offset %d with %.10q, want offset %d", r.Offset, r.Value, next)
			}
			next++
		}
	}
	consumer.Close()
	doctor, _ := nodes.Trine(append([]string{"doctor", "--all", "--data", t.TempDir()}, flags...)...) // other checks may warn
	if !strings.Contains(doctor, url+" accepts PUT") {
		t.Errorf("trine doctor printed:\n%s", doctor)
	}

	store := open(t, url, endpoint)
	objects := func() []string {
		return slices.DeleteFunc(list(t, store, ""), func(key string) bool { return path.Base(key) == "marker" })
	}
	if len(objects()) < 2 {
		t.Errorf("the bucket has the objects %q, want several", objects())
	}
	nodes.Must(admin.DeleteTopic(ctx, topic))(t)
	await(t, "the deletion of the topic's objects", func() error {
		if left := objects(); len(left) > 0 {
			return fmt.Errorf("the bucket has %q", left)
		}
		return nil
	})
	if log := node.Output(); strings.Contains(log, "node-access-key") || strings.Contains(log, "node-secret-key") {
		t.Errorf("the log contains a key:\n%s", log)
	}
}
