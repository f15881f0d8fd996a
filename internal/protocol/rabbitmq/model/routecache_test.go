package model

import (
	"strconv"
	"testing"
)

func TestRouteCacheStaysWithinItsLimits(t *testing.T) {
	for _, queuesPerKey := range []int{1, 10_000} {
		var cache routeCache
		queues := make([]*Queue, queuesPerKey)
		for i := range 2 * routeCacheKeysMax {
			cache.key = strconv.AppendInt(cache.key[:0], int64(i), 10)
			cache.add(queues)
			keys := len(cache.queues)
			if cache.queues[string(cache.key)] == nil || keys > routeCacheKeysMax || keys*queuesPerKey > routeCacheSizeMax {
				t.Fatalf("after %d keys of %d queues, the cache has %d keys or lacks the last one", i+1, queuesPerKey, keys)
			}
		}
	}
}
