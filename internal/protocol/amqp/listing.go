package amqp

import (
	"cmp"
	"slices"

	"trine/internal/core"

	"trine/internal/protocol/amqp/topology"
)

// Channels gives this node's open channels, by connection and number.
func (f *Front) Channels() []ChannelInfo {
	var all []ChannelInfo
	f.eachRunning(func(c *conn, i *ConnectionInfo) {
		for _, ch := range c.sortedChannels() {
			all = append(all, ch.info(i))
		}
	})
	slices.SortStableFunc(all, func(a, b ChannelInfo) int {
		return cmp.Compare(a.Connection.Name, b.Connection.Name)
	})
	return all
}

// Consumers gives this node's consumers, by channel, as they came.
func (f *Front) Consumers() []ConsumerInfo {
	var all []ConsumerInfo
	f.eachRunning(func(c *conn, i *ConnectionInfo) {
		for _, ch := range c.sortedChannels() {
			info := ch.info(i)
			for _, cs := range ch.order {
				if cs.attached && cs.getting == nil {
					all = append(all, cs.info(&info))
				}
			}
		}
	})
	return all
}

// Sizes counts this node's open connections, their channels and their consumers.
func (f *Front) Sizes() (connections, channels, consumers int) {
	for _, c := range f.openConns() {
		c.w.Lock()
		if c.stage == running {
			connections++
			channels += len(c.channels)
			for _, ch := range c.channels {
				consumers += len(ch.order)
			}
		}
		c.w.Unlock()
	}
	return connections, channels, consumers
}

func (f *Front) eachRunning(fn func(*conn, *ConnectionInfo)) {
	for _, c := range f.openConns() {
		c.w.Lock()
		if c.stage == running {
			i := c.info()
			fn(c, &i)
		}
		c.w.Unlock()
	}
}

func (ch *channel) info(i *ConnectionInfo) ChannelInfo {
	return ChannelInfo{Connection: i, Number: int(ch.id), Confirms: ch.mode == confirming,
		Transactional: ch.mode == transactional, Prefetch: ch.prefetch, Shared: ch.shared,
		Consumers: len(ch.order), Unacked: ch.unacked.Len(),
		Unconfirmed: ch.confirms.Waiting(), Uncommitted: len(ch.tx.messages),
		UncommittedAs: len(ch.tx.settles), Counted: ch.counter.All}
}

func (cs *consumer) info(ch *ChannelInfo) ConsumerInfo {
	single := cs.queue.Stream.Queue != nil && cs.queue.Stream.Queue.SingleActive
	return ConsumerInfo{Channel: ch, ID: cs.id, Tag: cs.tag, VHost: cs.queue.VHost, Queue: cs.queue.Name,
		Stream: cs.queue.Stream.ID, Single: single, Acks: !cs.noAck, Exclusive: cs.exclusive,
		Prefetch: cs.prefetch, TimeoutMs: int64(cs.timeout / core.Millisecond), Arguments: topology.TableInfo(cs.arguments), Counted: cs.counter.All}
}
