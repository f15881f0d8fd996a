//go:build full

package tieredstorage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/service/tier/s3/s3test"
	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

var check = nodes.Check

// cluster is a site with its bucket, and Kafka clients for topics that have one partition.
type cluster struct {
	*site.Site
	t      *testing.T
	bucket *s3test.Server
	admin  *kadm.Client
}

func start(t *testing.T, o site.Options) *cluster {
	t.Helper()
	c := &cluster{Site: site.Start(t, o), t: t, bucket: o.Bucket}
	c.admin = kadm.NewClient(c.client())
	return c
}

func (c *cluster) client(options ...kgo.Opt) *kgo.Client {
	client := nodes.Must(kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(strings.Split(c.Addresses("9092", 0), ",")...),
		kgo.DisableClientMetrics(), kgo.MetadataMinAge(50 * time.Millisecond), kgo.RequestRetries(1000), kgo.RetryTimeout(site.Timeout),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond })}, options...)...))(c.t)
	c.t.Cleanup(client.Close)
	return client
}

func (c *cluster) timeout() context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), site.Timeout)
	c.t.Cleanup(cancel)
	return ctx
}

// tiered are the settings of a topic whose disks release records as soon as they are uploaded.
var tiered = []string{"remote.storage.enable=true", "local.retention.ms=1"}

func (c *cluster) create(topic string, replicas int16, settings ...string) {
	c.t.Helper()
	configs := map[string]*string{}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		configs[name] = &value
	}
	nodes.Must(c.admin.CreateTopic(c.timeout(), 1, replicas, configs, topic))(c.t)
}

func (c *cluster) alter(topic string, settings ...string) {
	c.t.Helper()
	var changes []kadm.AlterConfig
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		changes = append(changes, kadm.AlterConfig{Name: name, Value: &value})
	}
	check(c.t, nodes.Must(c.admin.AlterTopicConfigs(c.timeout(), changes, topic))(c.t)[0].Err)
}

func (c *cluster) trim(topic string, start int64) {
	c.t.Helper()
	check(c.t, nodes.Must(c.admin.DeleteRecords(c.timeout(), kadm.Offsets{topic: {0: {Topic: topic, At: start}}}))(c.t).Error())
}

// awaitPartition waits until the metadata of a topic's partition satisfies a condition.
func (c *cluster) awaitPartition(topic string, ok func(kadm.PartitionDetail) bool) (p kadm.PartitionDetail) {
	c.t.Helper()
	site.Eventually(c.t, func() error {
		metadata, err := c.admin.Metadata(c.timeout(), topic)
		if p = metadata.Topics[topic].Partitions[0]; err == nil && !ok(p) {
			err = fmt.Errorf("unexpected partition %+v", p)
		}
		return err
	})
	return p
}

func (c *cluster) leader(topic string) int {
	c.t.Helper()
	return int(c.awaitPartition(topic, func(p kadm.PartitionDetail) bool { return p.Leader > 0 }).Leader)
}

// move waits until a topic has its replicas in sync on the given nodes, and the first of them leads.
func (c *cluster) move(topic string, to ...int) {
	c.t.Helper()
	site.Eventually(c.t, func() error { return c.Move("kafka/"+topic+"/0", to...) })
	c.awaitPartition(topic, func(p kadm.PartitionDetail) bool {
		return int(p.Leader) == to[0] && len(p.Replicas) == len(to) && len(p.ISR) == len(to) && slices.Contains(p.ISR, int32(to[1]))
	})
}

// send writes each value in its own batch, and returns the records as read lists them.
func (c *cluster) send(producer *kgo.Client, topic string, values ...string) (sent []string) {
	c.t.Helper()
	for _, value := range values {
		sent = append(sent, describe(nodes.Must(producer.ProduceSync(c.timeout(), &kgo.Record{Topic: topic, Value: []byte(value)}).First())(c.t)))
	}
	return sent
}

func (c *cluster) produce(topic string, values ...string) []string {
	c.t.Helper()
	return c.send(c.client(), topic, values...)
}

func describe(r *kgo.Record) string { return fmt.Sprintf("%d %s", r.Offset, r.Value) }

// expect checks the committed records of a topic. want must end with the last record.
func (c *cluster) expect(topic string, want []string) {
	c.t.Helper()
	consumer := c.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer consumer.Close()
	var got []string
	for ctx := c.timeout(); !slices.Contains(got, want[len(want)-1]) && ctx.Err() == nil; {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, describe(r)) })
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("the records of %s are\n%q, want\n%q", topic, got, want)
	}
}

// offset waits for the result of a ListOffsets request.
func (c *cluster) offset(list func(context.Context, ...string) (kadm.ListedOffsets, error), topic string) (offset int64) {
	c.t.Helper()
	site.Eventually(c.t, func() error {
		offsets, err := list(c.timeout(), topic)
		offset = offsets[topic][0].Offset
		return errors.Join(err, offsets.Error())
	})
	return offset
}

// awaitReleased waits until all records of a topic can be read only from the bucket, and returns its end offset.
func (c *cluster) awaitReleased(topic string) (end int64) {
	c.t.Helper()
	site.Eventually(c.t, func() error {
		end = c.offset(c.admin.ListEndOffsets, topic)
		if local := c.offset(c.admin.ListLocalLogStartOffsets, topic); local != end {
			return fmt.Errorf("%s still has the offsets from %d to %d on disk", topic, local, end-1)
		}
		return nil
	})
	return end
}

// objects returns the keys of all data objects in a bucket, in the order of their directories and offsets.
func (c *cluster) objects() []string {
	return slices.DeleteFunc(c.bucket.Keys(), func(key string) bool { return path.Ext(key) != ".log" })
}

// awaitChain waits until the bucket has each offset of the cluster's only tiered topic once, and nothing else.
func (c *cluster) awaitChain(topic string) {
	c.t.Helper()
	end, start := c.awaitReleased(topic), c.offset(c.admin.ListStartOffsets, topic)
	site.Eventually(c.t, func() error {
		keys, next := c.objects(), start
		for i, key := range keys {
			var from, to int64
			if _, err := fmt.Sscanf(path.Base(key), "%d-%d-", &from, &to); err != nil {
				return err
			}
			if path.Dir(key) != path.Dir(keys[0]) || from > next || to <= next || i > 0 && from < next {
				return fmt.Errorf("%s does not continue at offset %d; the objects are %q", key, next, keys)
			}
			next = to
		}
		if next != end {
			return fmt.Errorf("the objects end at offset %d, want %d: %q", next, end, keys)
		}
		return nil
	})
}
