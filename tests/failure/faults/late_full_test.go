//go:build full

package faults

import (
	"errors"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"trine/tests/support/nodes"
)

// TestASendWhoseDiskIsLateSaysSo: a master that flushes each message has this one, and does not know yet that it is
// on disk.
func TestASendWhoseDiskIsLateSaysSo(t *testing.T) {
	const topic = "late"
	disk, back := nodes.Watched()
	defer back()
	c, err := nodes.Dev(t.TempDir(), 1)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Fatalf("this test needs seccomp notifications; run it as root on Linux: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Stop)
	defer disk.Hang(false)
	c.SetBroker(t, 1, "flushDiskType=SYNC_FLUSH")
	c.RocketTopic(t, topic, 1, 1)
	p := c.RocketProducer(t, "late", producer.WithQueueSelector(producer.NewManualQueueSelector()), producer.WithRetry(0))
	await(t, "the disk to be in time", func() error { return stores(p, topic, 1, "in time", primitive.SendOK) })
	disk.Hang(true)
	mustStore(t, p, topic, 1, "too late", primitive.SendFlushDiskTimeout)
	disk.Hang(false)
	await(t, "the disk to be in time again", func() error { return stores(p, topic, 1, "in time again", primitive.SendOK) })
	inbox := &nodes.Inbox{}
	c.RocketConsumer(t, "readers", topic, consumer.MessageSelector{}, inbox, nil)
	inbox.Await(t, "in time", "too late", "in time again")
}
