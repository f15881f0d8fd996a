package fetch

import (
	"maps"
	"sync"

	"trine/internal/core"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/service/monitor"
)

// Blocked returns the fetches that have recently waited for an open transaction.
func (s *Service) Blocked() []monitor.BlockedFetch { return s.blocked.recent(s.Node.Now().Mono) }

// The limits of blockedFetches.
const (
	blockedFetchAge   = 30 * core.Second // clients usually fetch again after half a second
	blockedFetchesMax = 10_000
)

// blockedFetches remembers which connections recently waited for an open transaction. A group's coordinator does not
// know its members' isolation level, so this is the only evidence that a group is blocked.
type blockedFetches struct {
	mu     sync.Mutex
	last   map[fetcher]blockedFetch
	pruned core.Time
}

type fetcher struct {
	connection uint64
	stream     core.StreamID
}

type blockedFetch struct {
	monitor.BlockedFetch
	at core.Time
}

// record notes that a connection's fetch stopped at a partition's last stable offset. The connection's lock is held.
func (b *blockedFetches) record(r *conn.Request, stream core.StreamID, stable core.Offset) {
	key, now := fetcher{r.Client().ConnectionID(), stream}, r.Now().Mono
	b.mu.Lock()
	defer b.mu.Unlock()
	if now-b.pruned > blockedFetchAge || b.last == nil {
		b.prune(now)
	}
	f, known := b.last[key]
	if !known {
		if len(b.last) >= blockedFetchesMax {
			return
		}
		f.Stream, f.Client, f.Host = stream, r.Client().ID(), r.Client().Host()
	}
	f.Offset, f.at = stable, now
	b.last[key] = f
}

func (b *blockedFetches) prune(now core.Time) {
	if b.pruned = now; b.last == nil {
		b.last = map[fetcher]blockedFetch{}
	}
	maps.DeleteFunc(b.last, func(_ fetcher, f blockedFetch) bool { return now-f.at > blockedFetchAge })
}

func (b *blockedFetches) recent(now core.Time) (all []monitor.BlockedFetch) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.prune(now)
	for _, f := range b.last {
		all = append(all, f.BlockedFetch)
	}
	return all
}
