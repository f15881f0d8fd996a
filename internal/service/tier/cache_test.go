package tier

import (
	"errors"
	"slices"
	"testing"

	"trine/internal/core"
)

// footerBytes is the size of the footers from pieces.
const footerBytes = 1000

// pieces returns the locations of objects that do not exist. The cache treats failed downloads like others.
func pieces(n int) (all []*location) {
	for i := range n {
		all = append(all, &location{stream: 1, object: core.TierObject{ID: uint64(i + 1), Next: 8, FooterBytes: footerBytes}})
	}
	return all
}

func (w *world) cached() (ids []uint64) {
	for key := range w.service.cache.pieces {
		ids = append(ids, key.object)
	}
	slices.Sort(ids)
	return ids
}

func TestConcurrentReadersShareADownload(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(1).release()
	w.slow("GET .log", sec)
	read := core.Read{Parts: []core.ReadPart{l.part(0, 1)}}
	first, second := w.send(read), w.send(read)
	w.until(2 * sec)
	equal(t, "batches", len(first.answers[0].Batches)+len(second.answers[0].Batches), 2)
	w.expectTimes("GET @400", 0)
	w.expectTimes("GET .log@0", 1)
	equal(t, "memory", w.memory, int(l.data[0].FooterBytes)+4*batchBytes)
}

func TestFullCacheEvictsTheLeastRecentlyUsedPiece(t *testing.T) {
	w := start(t, Options{CacheBytes: 3 * footerBytes})
	c, at := &w.service.cache, pieces(8)
	for _, i := range []int{0, 1, 2, 0, 3} {
		c.get(at[i], nil)
		w.run(0)
	}
	equal(t, "cached objects", w.cached(), []uint64{1, 3, 4})
	for _, at := range at[4:] {
		c.get(at, nil)
	}
	equal(t, "cached objects while they load", w.cached(), []uint64{5, 6, 7, 8})
}

func TestUnusedPiecesLeaveTheCache(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(2).release()
	c := &w.service.cache
	c.get(l.at(0), nil)
	c.prefetch(l.at(1), nil)
	w.until(ms)
	c.get(l.at(0), nil)
	w.until(30 * sec)
	equal(t, "cached objects", w.cached(), []uint64{l.data[0].ID})
	w.until(60 * sec)
	equal(t, "memory", w.memory, 0)
	equal(t, "timers: only that of the next poll", len(w.events), 1)
}

func TestFailedDownloadIsRepeatedAfterASecond(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(1).release()
	w.onNth(1, "GET .log", func() error { w.latency = core.Second; return errRefused })
	w.send(core.Read{Parts: []core.ReadPart{l.part(0, 1)}})
	w.until(2*sec - ms)
	err := l.consume(0, 1).Err
	equal(t, "cause", errors.Is(err, errRefused), true)
	contains(t, "error", err.Error(), l.key(0))
	w.until(2 * sec)
	l.expectReadable()
	w.until(9 * sec)
	l.expectReadable()
	w.expectTimes("GET @400", 0, 2)
}

func TestDownloadsAreLimitedAndAbandonedOnesAreDropped(t *testing.T) {
	w := start(t, Options{})
	c, at := &w.service.cache, pieces(downloadsMax+2)
	w.slow("GET .log", 11*sec)
	var all []*piece
	for _, at := range at {
		all = append(all, c.get(at, nil))
	}
	w.until(sec)
	equal(t, "downloads", w.count("GET .log"), downloadsMax)
	c.get(at[downloadsMax+1], nil) // its reader waits until 11 s
	w.until(11 * sec)
	equal(t, "abandoned piece", errors.Is(all[downloadsMax].err, errSlow), true)
	equal(t, "wanted piece is loading", all[downloadsMax+1].loading && c.active == 1, true)
}

func TestDownloadsStayWithinTheirBytes(t *testing.T) {
	for limit, want := range map[int64]int{1: 1, 3 * footerBytes: 3} {
		w := start(t, Options{DownloadBytes: limit})
		w.slow("GET .log", 2*sec)
		for _, at := range pieces(10) {
			w.service.cache.get(at, nil)
		}
		w.until(sec)
		equal(t, "downloads", w.count("GET .log"), want)
		w.until(3 * sec)
		equal(t, "downloads after the first have ended", w.count("GET .log"), 2*want)
	}
}

func TestReadAheadLeavesRoomForReaders(t *testing.T) {
	for cacheBytes, want := range map[int64]int{mib: downloadsMax * 3 / 4, 10 * footerBytes: 5} {
		w := start(t, Options{CacheBytes: cacheBytes})
		for _, at := range pieces(downloadsMax) {
			w.service.cache.prefetch(at, nil)
		}
		w.run(0)
		equal(t, "downloads", w.count("GET .log"), want)
	}
}

func TestSlowDownloadsOfReadersAreReported(t *testing.T) {
	w := start(t, Options{})
	c, at := &w.service.cache, pieces(damageMax+3)
	w.slow("GET .log", 60*sec)
	c.prefetch(at[1], nil)
	c.get(at[0], nil)
	c.get(at[0], &block{size: 5})
	w.until(20*sec - ms)
	equal(t, "unreadable objects", w.service.Status().Unreadable, nil)
	w.until(20 * sec)
	equal(t, "unreadable objects", w.service.Status().Unreadable,
		[]Damage{{Stream: 1, Last: 7, Key: at[0].key(), Reason: "a download of 1000 bytes has not finished after 20 s"}})
	for _, at := range at {
		c.get(at, nil)
	}
	w.until(40 * sec)
	equal(t, "slow downloads", len(c.slowDownloads()), damageMax)
}
