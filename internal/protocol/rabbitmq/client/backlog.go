package client

import (
	"fmt"
	"math"
	"time"

	"trine/internal/util/memory"
	"trine/internal/util/uptime"
)

const (
	// retainedMax limits the received messages that a connection keeps in memory. A larger message is read alone.
	retainedMax = 16 << 20

	// channelShare is what a channel may keep although other channels have used up retainedMax.
	channelShare = 256 << 10

	// messageOverhead approximates the memory that a message needs in addition to its content.
	messageOverhead = 256

	// A broker closes a connection to which it cannot write for 30 seconds, and a quorum queue counts that as a failed
	// delivery of every unacknowledged message. The reader therefore spools messages if it has not received
	// progressBytes, which is more than the socket buffers hold, within spoolAfter.
	spoolAfter    = 2 * time.Second
	progressBytes = 8 << 20

	// spooledMax limits the memory for the descriptions of a channel's spooled messages.
	spooledMax = math.MaxUint16

	memoryPoll = 20 * time.Millisecond
)

// spooledContent is the place of a message's properties and body in the spool.
type spooledContent struct {
	segment        *segment
	offset         int64
	propertiesSize int
}

// fits reports whether the channel may keep size more bytes in memory. If so, retain must follow.
// Like the other functions in this file that are not exported, it runs with Conn.mu held.
func (ch *Channel) fits(size int) bool {
	c := ch.Conn
	if c.retained == 0 { // a transfer of small messages must make progress beside blocked ones
		return size <= channelShare || c.reserved.TryGrow(size)
	}
	// Further messages leave half of the memory to the first ones of other transfers.
	spare := c.account.Available(memory.Links) - c.account.Limit(memory.Links)/2
	return size <= spare && (c.retained+size <= retainedMax || ch.retained == 0 || ch.retained+size <= channelShare)
}

// admit waits until m has a place in memory or in the spool, and releases Conn.mu meanwhile. It returns false if the
// channel ends first.
func (ch *Channel) admit(m *Message) bool {
	c := ch.Conn
	for !c.closing && ch.err == nil {
		if len(ch.spooled) == 0 && ch.fits(m.size) {
			if c.progress += m.size; c.progress >= progressBytes {
				c.slowSince, c.progress = time.Time{}, 0
			}
			ch.retain(m.size)
			return true
		}
		if c.slowSince.IsZero() {
			c.slowSince, c.progress = uptime.Now(), 0
		}
		if len(ch.spooled) > 0 || uptime.Since(c.slowSince) >= spoolAfter {
			if ch.allocate(m) {
				return true
			}
			c.stalledAt = uptime.Now()
		}
		c.pausedAt = uptime.Now()
		c.mu.Unlock()
		select {
		case <-c.released:
		case <-time.After(memoryPoll):
		}
		c.mu.Lock()
	}
	return false
}

// allocate reserves space for m in the spool. Without acknowledgments, a spooled message would be the only copy.
func (ch *Channel) allocate(m *Message) bool {
	if ch.Conn.spool == nil || ch.noAck || len(ch.spooled) >= spooledMax {
		return false
	}
	seg, offset := ch.Conn.spool.allocate(ch.segment, int64(m.size-messageOverhead))
	if seg == nil {
		return false
	}
	m.spooled, ch.segment = &spooledContent{segment: seg, offset: offset}, seg
	return true
}

// writeSpooled stores the next part of the incoming message, and releases Conn.mu meanwhile.
func (ch *Channel) writeSpooled(m *Message, part []byte) {
	file, offset := m.spooled.segment.file, m.spooled.offset+int64(m.size-messageOverhead-ch.missing)
	ch.Conn.mu.Unlock()
	_, err := file.WriteAt(part, offset)
	ch.Conn.mu.Lock()
	if err != nil {
		ch.abort(fmt.Errorf("failed to write a waiting message to the data directory: %w", err))
	}
}

// loadSpooled moves the oldest spooled messages into memory while they fit, and releases Conn.mu meanwhile.
func (ch *Channel) loadSpooled(loaded []*Message) []*Message {
	for len(ch.spooled) > 0 && (ch.spooled[0].Err != nil || ch.fits(ch.spooled[0].size)) {
		m := ch.spooled[0]
		if at := m.spooled; at != nil {
			ch.retain(m.size)
			file := at.segment.file
			ch.Conn.mu.Unlock()
			content := make([]byte, m.size-messageOverhead)
			_, err := file.ReadAt(content, at.offset)
			ch.Conn.mu.Lock()
			if err != nil {
				ch.abort(fmt.Errorf("failed to read a waiting message from the data directory: %w", err))
			}
			if ch.err != nil {
				return nil
			}
			at.segment.release()
			m.Properties, m.Body, m.spooled = content[:at.propertiesSize:at.propertiesSize], content[at.propertiesSize:], nil
		}
		loaded = append(loaded, m)
		ch.spooled[0], ch.spooled = nil, ch.spooled[1:]
		ch.spooledCount.Add(-1)
	}
	if len(ch.spooled) > 0 && ch.retained == 0 && !ch.polling { // no call of Release will signal ready
		ch.polling = true
		time.AfterFunc(memoryPoll, func() {
			ch.Conn.mu.Lock()
			defer ch.Conn.mu.Unlock()
			ch.polling = false
			signal(ch.ready)
		})
	}
	return loaded
}

// dropBacklog frees the messages of a channel that has ended.
func (ch *Channel) dropBacklog() {
	if ch.unreleased > 0 && uptime.Since(ch.Conn.stalledAt) < callTimeout {
		total := ch.retained
		for _, m := range ch.spooled {
			total += m.size
		}
		ch.safePrefetch = max(retainedMax/max(total/ch.unreleased, 1), 1)
	}
	for _, m := range append(ch.spooled, ch.incoming) {
		if m != nil && m.spooled != nil {
			m.spooled.segment.release()
		}
	}
	ch.retain(-ch.retained)
	ch.messages, ch.spooled, ch.incoming = nil, nil, nil
	ch.spooledCount.Store(0)
}

// pausedWithin reports whether the reader has waited for memory during the last d. It locks c.mu.
func (c *Conn) pausedWithin(d time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return uptime.Since(c.pausedAt) < d
}

// Messages returns the messages that have arrived since the last call, as far as they fit in memory. Pass each of them
// to Release when it is no longer needed, which makes room for the following ones.
func (ch *Channel) Messages() (messages []*Message) {
	ch.Conn.mu.Lock()
	defer ch.Conn.mu.Unlock()
	messages, ch.messages = ch.messages, nil
	return ch.loadSpooled(messages)
}

// Release returns the memory of a message to the budget.
func (ch *Channel) Release(m *Message) {
	ch.Conn.mu.Lock()
	defer ch.Conn.mu.Unlock()
	if ch.err != nil {
		return
	}
	ch.unreleased--
	ch.retain(-m.size)
	if signal(ch.Conn.released); len(ch.spooled) > 0 {
		signal(ch.ready)
	}
}

// Idle reports whether every message that has arrived was released.
func (ch *Channel) Idle() bool {
	ch.Conn.mu.Lock()
	defer ch.Conn.mu.Unlock()
	return ch.err != nil || ch.unreleased == 0
}

// Spooled returns how many messages wait on disk.
func (ch *Channel) Spooled() int64 { return ch.spooledCount.Load() }

// SafePrefetch returns 0, unless the channel ended while its connection had stopped reading because neither memory nor
// the spool had room. It then returns how many messages like the waiting ones fit in memory.
func (ch *Channel) SafePrefetch() int {
	ch.Conn.mu.Lock()
	defer ch.Conn.mu.Unlock()
	return ch.safePrefetch
}
