package stream

import (
	"strconv"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/stream/wire"
)

// createSuperStream uses the indexes of the partitions as binding keys.
func createSuperStream(name string, partitions ...string) wire.Writer {
	var keys []string
	for i := range partitions {
		keys = append(keys, strconv.Itoa(i))
	}
	return command(wire.CreateSuperStream).Text(name).Texts(partitions).Texts(keys).Count(0)
}

func (c *client) expectUnavailable(stream string) {
	c.t.Helper()
	f := c.expect(wire.MetadataUpdate)
	equal(c.t, "update", []any{wire.Code(f.Uint16()), f.Text()}, []any{wire.StreamNotAvailable, stream})
}

func TestCreateValidatesAndAppliesArguments(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.connect()
	create := func(name string, pairs ...string) wire.Writer {
		return command(wire.Create).Text(name).Properties(properties(pairs...))
	}
	retention := []string{"max-age", "2h", "max-length-bytes", "5000", "stream-max-segment-size-bytes", "1000"}
	c.call(wire.OK, create("s", retention...))
	equal(t, "retention", n.server.broker.View().Queue("/", "s").Stream.Keep, core.Keep{MsMax: 7_200_000, BytesMax: 5000, SegmentBytes: 1000})
	c.call(wire.StreamExists, create("s", retention...))
	for _, invalid := range []wire.Writer{create("s"), create(""), create("amq.s"), create("amq.rabbitmq.reply-to"),
		create(strings.Repeat("s", 256)), create("t", "max-age", "2 hours"), create("t", "max-length-bytes", "many"),
		create("t", "initial-cluster-size", "0"), create("t", "queue-leader-locator", "nearest"),
		create("t", "stream-filter-size-bytes", "256")} {
		c.call(wire.PreconditionFailed, invalid)
	}
}

func TestDeletionEndsPublishersAndSubscriptions(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c, other := n.connect("s", "kept"), n.connect()
	c.call(wire.OK, declarePublisher(0, "", "s"))
	c.call(wire.OK, declarePublisher(1, "", "kept"))
	c.call(wire.OK, subscribe(0, "s", first, 0))
	other.call(wire.OK, command(wire.Delete).Text("s"))
	c.expectUnavailable("s")
	c.send(publish(0, 5, "late"))
	c.expectError(5, wire.PublisherDoesNotExist)
	c.call(wire.SubscriptionIDDoesNotExist, command(wire.Unsubscribe).Uint8(0))
	c.send(publish(1, 6, "stored"))
	c.expectConfirms(6, 1)
	for _, request := range []wire.Writer{command(wire.Delete).Text("s"), declarePublisher(0, "", "s"), subscribe(0, "s", first, 1)} {
		c.call(wire.StreamDoesNotExist, request)
	}
	equal(t, "offset after an error", len(c.call(wire.StreamDoesNotExist, command(wire.QueryOffset).Text("r").Text("s")).B), 8)
}

func TestSuperStreamLifecycle(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.connect("taken")
	partitions := strings.Fields("k j i h g f e d c b a")
	c.call(wire.OK, createSuperStream("super", partitions...))
	equal(t, "partitions", c.call(wire.OK, command(wire.Partitions).Text("super")).Texts(), partitions)
	equal(t, "route", c.call(wire.OK, command(wire.Route).Text("10").Text("super")).Texts(), []string{"a"})
	equal(t, "no route", c.call(wire.OK, command(wire.Route).Text("11").Text("super")).Texts(), []string{})

	c.call(wire.StreamExists, createSuperStream("super", "new"))
	c.call(wire.StreamExists, createSuperStream("other", "new", "taken"))
	for _, invalid := range []wire.Writer{createSuperStream("other"), createSuperStream("other", "new", "new"),
		createSuperStream("other", "new", "amq.new"), createSuperStream("other", numbered(PartitionsMax+1, 4)...),
		command(wire.CreateSuperStream).Text("other").Texts([]string{"new"}).Count(0).Count(0)} {
		c.call(wire.PreconditionFailed, invalid)
	}
	n.core.Fail(func(_, name string) error {
		if strings.HasSuffix(name, "unlucky") {
			return core.Fail("define", core.Unavailable, "injected")
		}
		return nil
	})
	c.call(wire.InternalError, createSuperStream("other", "new", "unlucky"))
	c.call(wire.StreamDoesNotExist, command(wire.Partitions).Text("other"))

	c.call(wire.OK, command(wire.DeleteSuperStream).Text("super"))
	c.call(wire.StreamDoesNotExist, command(wire.DeleteSuperStream).Text("super"))
	c.call(wire.StreamDoesNotExist, command(wire.Route).Text("0").Text("super"))
	equal(t, "remaining streams", len(n.server.broker.View().Queues("/")), 1)
}
