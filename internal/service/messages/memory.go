package messages

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"trine/internal/core"
	"trine/internal/util/memory"
)

const (
	// scannerBytes is reserved for each partition that a request scans concurrently.
	scannerBytes = 4 << 20
	// scannersMin lets a request continue while one partition does not respond.
	scannersMin = 2
)

// reserveScanners waits for memory, and returns how many partitions a request may scan concurrently, up to want.
func (br *Browser) reserveScanners(ctx context.Context, want int) (n int, release func(), err error) {
	r, err := br.Account.Reserve(ctx, memory.Admin, min(want, scannersMin)*scannerBytes, want*scannerBytes)
	if err != nil {
		return 0, nil, core.Fail("read messages", core.Unavailable, "the node is low on memory (--memory-max); retry later")
	}
	return r.Bytes() / scannerBytes, r.Release, nil
}

// candidates are the messages that can still be part of a page that merges several partitions. Without them, a request
// would keep a full page for each partition.
type candidates struct {
	want Want

	mu   sync.Mutex
	best []*Message
}

// add considers the messages of one partition. A message that is ruled out, now or later, keeps only its position.
func (c *candidates) add(found []Message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range found {
		c.best = append(c.best, &found[i])
	}
	slices.SortFunc(c.best, func(a, b *Message) int {
		if c.want.From == "last" {
			a, b = b, a
		}
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
	})
	n := 0
	for bytes := 0; n < min(len(c.best), c.want.Max) && bytes < browseBytesMax; n++ {
		bytes += c.best[n].bodySize()
	}
	for _, m := range c.best[n:] {
		*m = Message{Partition: m.Partition, Offset: m.Offset, At: m.At}
	}
	c.best = c.best[:n]
}
