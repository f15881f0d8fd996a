package model

import (
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
)

const collectDelayMs = int(collectDelay / time.Millisecond)

func TestAutoDeleteExchangeEndsWithItsLastQueueDespiteFailures(t *testing.T) {
	queue := core.Change{Stream: topology.StreamName("/", "q")}
	binding := core.Change{Key: topology.BindingKey("/", "x", true, "q", "k", nil)}
	for deletion, changes := range map[string][]core.Change{"queue": {queue}, "queue and binding": {queue, binding}} {
		for fault, inject := range map[string]func(*fixture){
			"none":            func(*fixture) {},
			"caretaker fails": (*fixture).resign,
			"write fails":     func(f *fixture) { f.failNext("put", failure(core.Unavailable)) },
			"no quorum":       func(f *fixture) { f.resign(); f.failNext("sync", failure(core.Unavailable)) },
		} {
			t.Run(deletion+"/"+fault, func(t *testing.T) {
				run(t, func(f *fixture, c *conn) {
					c.must("exchange x direct auto-delete; queue q durable; bind x q k")
					inject(f)
					f.put(changes...)
					f.advance(2 * collectDelayMs)
					f.equal("exchange exists", f.b.view.Exchange("/", "x") != nil, false)
					f.equal("binding exists", f.document(binding.Key).Value != nil, false)
				})
			})
		}
	}
}

func TestDelayedSweepKeepsWhatIsUsedAgain(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		unshare := f.share("topic", 1)
		shared := f.queue("topic").Shared
		c.must("exchange rebound direct auto-delete; exchange recreated direct auto-delete; queue q durable")
		c.must("bind rebound q k; bind recreated q k; bind amq.direct topic k")
		f.resign()
		unshare()
		f.put(core.Change{Stream: topology.StreamName("/", "q")}, core.Change{Key: topology.ExchangeKey("/", "recreated")},
			core.Change{Key: topology.BindingKey("/", "rebound", true, "q", "k", nil)})

		f.onLoop(func() { f.b.sharingChanged(shared, false) })
		c.must("exchange recreated direct auto-delete; bind rebound topic k")
		f.advance(2 * collectDelayMs)
		for _, name := range []string{"rebound", "recreated"} {
			f.equal("exchange "+name+" exists", f.b.view.Exchange("/", name) != nil, true)
		}
		f.equal("bindings of the shared topic", len(f.b.view.QueueBindings(f.queue("topic"))), 2)
	})
}

func TestCollectorNeedsATombstoneAndSparesAVirtualHostThatExistsAgain(t *testing.T) {
	host, tombstone := topology.PutHost("/", topology.HostDoc{Removed: true}), core.Change{Key: topology.TombstoneKey("/"), Value: []byte("{}")}
	for name, c := range map[string]struct {
		changes []core.Change
		queues  int
	}{
		"missing virtual host":  {[]core.Change{host}, 1},
		"existing virtual host": {[]core.Change{tombstone}, 1},
		"deleted virtual host":  {[]core.Change{host, tombstone}, 0},
	} {
		run(t, func(f *fixture, client *conn) {
			client.must("queue q durable")
			client.disconnect()
			f.put(c.changes...)
			f.advance(2 * collectDelayMs)
			f.equal(name+": queues", f.b.view.QueueCount("/"), c.queues)
			f.equal(name+": tombstone remains", f.document(tombstone.Key).Value != nil, false)
		})
	}
}

func TestExchangeIsNotCollectedWhileItsQueuesAreStillBeingLoaded(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("exchange x direct auto-delete; queue q durable; queue late durable; bind x q k; bind x late k")
		late := f.queue("late").Stream
		f.b.collector.viewLoaded.Store(false)
		f.b.view.StreamChanged(late, true)
		f.put(core.Change{Key: topology.BindingKey("/", "x", true, "q", "k", nil)})
		f.advance(2 * collectDelayMs)
		f.b.view.StreamChanged(late, false)
		f.b.collector.viewLoaded.Store(true)
		f.advance(2 * collectDelayMs)
		f.equal("exchange exists", f.b.view.Exchange("/", "x") != nil, true)
	})
}
