package faults

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
)

// TestASendWhoseSlaveIsLateSaysSo: its master does not hear the third node either, without which it cannot leave the
// slave out.
func TestASendWhoseSlaveIsLateSaysSo(t *testing.T) {
	const topic = "late"
	c := devWithDefaultTimeout(t, 3)
	c.SetBroker(t, 2, "brokerRole=SYNC_MASTER")
	c.RocketTopic(t, topic, 1, 1, 2, 3)
	c.Until(t, 1, c.Whole)
	p := c.RocketProducer(t, "late", producer.WithQueueSelector(producer.NewManualQueueSelector()), producer.WithRetry(0))
	inTime := func() {
		await(t, "the slave to be in time", func() error { return stores(p, topic, 2, "in time", primitive.SendOK) })
	}
	inTime()
	c.Do(t, "pause", 1)
	for want, tries := fmt.Sprintf("send status %d,", primitive.SendFlushSlaveTimeout), 1; ; tries++ {
		const senders = 4
		ended := make(chan error, senders)
		for range senders {
			go func() { // ends with the send that the slave's stop meets, or that comes behind it
				var err error
				for err == nil {
					err = stores(p, topic, 2, "too late", primitive.SendOK)
				}
				ended <- err
			}()
		}
		c.Do(t, "pause", 3)
		var all error
		for range senders {
			all = errors.Join(all, <-ended)
		}
		if strings.Contains(all.Error(), want) {
			break
		}
		if tries == 5 {
			t.Fatalf("no send without the slave's word says %q: %v", want, all)
		}
		c.Do(t, "resume", 3) // none was under way in that moment
		inTime()
	}
	c.Do(t, "resume", 1)
	c.Do(t, "resume", 3)
	inTime()
}
