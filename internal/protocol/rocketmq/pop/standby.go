package pop

import (
	"bytes"
	"context"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/pop/ledger"
)

// Each cluster has its own ledger, because entries refer to streams by ID. A link to a standby transfers its state.

// States returns the committed state of each group in each queue, as ledger.Export encodes it.
func (s *Service) States(ctx context.Context) (map[ledger.Key][]byte, error) {
	states := map[ledger.Key][]byte{}
	stream := s.core.Streams().Lookup(Name)
	if stream == nil {
		return states, nil
	}
	end, err := front.Await(ctx, func(done func(core.Found, error)) {
		s.core.Log().Find(core.Find{Stream: stream.ID, Kind: core.FindEnd}, done)
	})
	for current := false; err == nil; err = ctx.Err() {
		s.clerk.With(func(l *ledger.Ledger) {
			if current = l.At() >= end.Offset; current {
				for _, k := range l.Keys() {
					states[k] = l.Export(k)
				}
			}
		})
		if current {
			return states, nil
		}
		time.Sleep(time.Millisecond) // this node's copy is about to receive the rest
	}
	return nil, err
}

// Adopt applies the states that groups have in another cluster. A nil state removes a group from a queue. end
// returns how many offsets of a stream are here, or false to leave its states as they are.
func (s *Service) Adopt(ctx context.Context, local, states map[ledger.Key][]byte, end func(core.StreamID) (core.Offset, bool)) error {
	var entries [][]byte
	for k, state := range states {
		if bytes.Equal(state, local[k]) {
			continue
		}
		if state == nil {
			entries = append(entries, ledger.Forget(k))
		} else if end, known := end(k.Stream); known {
			if entry := ledger.Import(k, state, end); entry != nil {
				entries = append(entries, entry)
			}
		}
	}
	const batchBytes = 256 << 10
	for len(entries) > 0 {
		n := 0
		for size := 0; n < len(entries) && size < batchBytes; n++ {
			size += len(entries[n]) + core.EntryOverhead
		}
		if err := front.AwaitDone(ctx, func(done func(error)) { s.clerk.write(entries[:n], false, done) }); err != nil {
			return err
		}
		entries = entries[n:]
	}
	return nil
}
