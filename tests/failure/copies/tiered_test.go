//go:build full

package copies

import (
	"fmt"
	"time"

	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/rocketclient"
	"trine/tests/support/nodes"
)

// awaitReleased waits until the offsets of a log below end can be read only from the bucket. After the copy, this also
// shows that the cluster continues to upload.
func (c *cell) awaitReleased(log string, end int64) {
	c.Helper()
	c.Await("local start", func() any {
		start, err := c.run.cluster().LocalStart(log)
		if err != nil {
			return err
		}
		return min(start, end)
	}, fmt.Sprint(end))
}

// tieredTopic has a deleted record, an aborted transaction and old timestamps in the bucket.
func tieredTopic(c *cell) {
	c.createTopic("remote.storage.enable=true", "local.retention.ms=1")
	log, first := "kafka/"+c.name+"/0", time.Now().Add(-time.Hour)
	for i := range 3 {
		record := &kgo.Record{Value: fmt.Append(nil, "minute-", i), Timestamp: first.Add(time.Duration(i) * time.Minute)}
		check(c, c.kafka().ProduceSync(c.Timeout(), record).FirstErr())
	}
	producer := c.transactional()
	check(c, c.transact(producer, "aborted", kgo.TryAbort))
	check(c, c.transact(producer, "committed", kgo.TryCommit))
	c.awaitReleased(log, 7)
	check(c, nodes.Must(c.admin().DeleteRecords(c.Timeout(), kadm.Offsets{c.name: {0: {Topic: c.name, At: 1}}}))(c).Error())
	c.copy()
	c.produce("after", end)
	c.awaitReleased(log, 9)
	admin := c.admin()
	c.Expect("start offset", c.listed(admin.ListStartOffsets(c.Timeout(), c.name)).Offset, "1")
	c.Expect("offset by time", c.listed(admin.ListOffsetsAfterMilli(c.Timeout(), first.Add(90*time.Second).UnixMilli(), c.name)).Offset, "2")
	c.Expect("committed records", offsetsAndValues(c.readCommitted()), "1 minute-1, 2 minute-2, 5 committed, 7 after")
}

func tieredStream(c *cell) {
	c.administer("policy", "set", c.name, "--pattern", c.name, "--apply-to", "streams",
		"--definition", "remote-storage=true", "--definition", "local-max-age=1s")
	log := "amqp/q/%2F/" + c.name
	c.withStreams(func(env *stream.Environment) {
		check(c, env.DeclareStream(c.name, nil))
		c.sendNumbered(env, 1, 2)
	})
	c.awaitReleased(log, 2)
	c.copy()
	c.withStreams(func(env *stream.Environment) { c.sendNumbered(env, 2, 3) })
	c.publish(c.channel(), c.name, end)
	c.awaitReleased(log, 4)
	c.Expect("messages", c.readStream(), "1, 2, 3")
}

func tieredRocketTopic(c *cell) {
	fields := rocketclient.TopicFields(c.name, 1)
	fields["attributes"] = "+remote.storage.enable=true,+local.retention.ms=1"
	nodes.Must(rocketclient.Call(c.Timeout(), c.run.source.Hosts[0]+":10911", rocketclient.CreateTopic, fields, ""))(c)
	log := "rocket/" + c.name + "/broker-1/0"
	c.sendRocket("first", "second")
	c.awaitReleased(log, 2)
	c.copy()
	c.sendRocket("after")
	c.awaitReleased(log, 3)
	c.Expect("messages", c.pull(c.name), "first, second, after")
}
