package drill

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"trine/internal/drill/streamclient"
)

const (
	streamConsumerName = "drill"
	// A consumer queries its offset more often than it stores it, because the next update would hide a lost one.
	offsetQueryInterval = 50 * time.Millisecond
	offsetStoreInterval = 500 * time.Millisecond
)

// streamConsumer reads a stream during the load. After a reconnect, it continues from the offset that it has stored.
type streamConsumer struct {
	stream   string
	ledger   *Ledger
	receipts *receipts
	rewound  atomic.Int64 // by how many messages committed offsets have moved back

	committed int64          // the result of the last query
	abandoned map[int64]bool // the last offsets stored on earlier connections, which may take effect late
}

func newStreamConsumer(stream string, l *Ledger) *streamConsumer {
	return &streamConsumer{stream: stream, ledger: l, receipts: newReceipts(l), committed: streamclient.NoOffset,
		abandoned: map[int64]bool{}}
}

// run consumes until the connection fails or is closed.
func (s *streamConsumer) run(_ context.Context, c *streamclient.Conn) error {
	err := s.subscribe(c)
	last, storedAt, queriedAt, querying := s.committed, time.Now(), time.Now(), false
	stored := int64(streamclient.NoOffset)
	for err == nil {
		var e streamclient.Event
		if e, err = c.Receive(); err != nil {
			break
		}
		for i, body := range e.Messages {
			s.receipts.add(body)
			s.ledger.Came(liveConsumer, body)
			last = e.Offset + int64(i)
		}
		switch {
		case e.Stored != nil:
			s.observe(*e.Stored)
			if querying = false; time.Since(storedAt) >= offsetStoreInterval && last > s.committed {
				stored, storedAt = last, time.Now()
				err = c.StoreOffset(s.stream, streamConsumerName, last)
			}
		case !querying && time.Since(queriedAt) >= offsetQueryInterval:
			querying, queriedAt = true, time.Now()
			err = c.QueryOffset(s.stream, streamConsumerName)
		}
	}
	if stored > s.committed {
		s.abandoned[stored] = true
	}
	return fmt.Errorf("consumer: %w", err)
}

func (s *streamConsumer) subscribe(c *streamclient.Conn) error {
	if err := c.QueryOffset(s.stream, streamConsumerName); err != nil {
		return err
	}
	e, err := c.Receive()
	if err != nil {
		return err
	}
	if e.Stored == nil {
		return fmt.Errorf("unexpected response to an offset query: %+v", e)
	}
	s.observe(*e.Stored)
	return c.Subscribe(s.stream, s.committed+1)
}

// observe records the result of a query. The consumer stores only higher offsets, so a lower result is a lost update.
func (s *streamConsumer) observe(offset int64) {
	if offset < s.committed && !s.abandoned[offset] {
		s.rewound.Add(s.committed - offset)
	}
	s.committed = offset
}
