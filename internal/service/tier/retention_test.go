package tier

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"trine/internal/core"
)

func releasing() core.Keep { return core.Keep{Tier: core.Tiering{Upload: true, LocalMs: 1}} }

// firstKept returns the first offset that a limit keeps: an object goes if all before it go, and it is older than
// the age limit, or the records after it reach the size limit.
func firstKept(objects []core.TierObject, ageMax, bytesMax, pending int64, age func(core.TierObject) int64) core.Offset {
	for i, o := range objects {
		later := pending
		for _, next := range objects[i+1:] {
			later += next.Bytes
		}
		if (ageMax == 0 || age(o) <= ageMax) && (bytesMax == 0 || later < bytesMax) {
			return o.Base
		}
	}
	return objects[len(objects)-1].Next
}

func TestRetentionAgreesWithAModel(t *testing.T) {
	const now = startStamp + 1000 // at the next poll
	const day = 24 * 3_600_000
	for seed := range uint64(400) {
		r := rand.New(rand.NewPCG(seed, 0))
		w := start(t, Options{})
		w.until(999 * ms)
		l, timestamps := w.addLog(uploading()), r.IntN(4) > 0
		for i := range 7 {
			stamp := now - core.Stamp(8-i-r.IntN(4))
			if !timestamps {
				stamp = -1
			} else if r.IntN(8) == 0 {
				stamp = now + day + core.Stamp(r.IntN(2))
			}
			l.store(now-core.Stamp(9-i-r.IntN(2)), [][]byte{newBatch(stamp), newBatch(stamp)}[:1+r.IntN(2)]...)
		}
		for range r.IntN(3) {
			l.index(1 + r.IntN(3))
		}
		pending := int64(r.IntN(2)) * 2 * batchBytes
		l.extraPending = pending
		ageMax, bytesMax := int64(r.IntN(2)*r.IntN(9)), int64(r.IntN(2)*r.IntN(12))*batchBytes
		local := seed%2 == 0
		age := func(o core.TierObject) int64 {
			if o.MaxStamp < 0 || o.MaxStamp > now+day || local && o.Created < o.MaxStamp {
				return int64(now - o.Created)
			}
			return int64(now - o.MaxStamp)
		}
		var wantStart, wantLocal core.Offset
		if local {
			l.Keep.Tier.LocalMs, l.Keep.Tier.LocalBytes = ageMax, bytesMax
			wantLocal = firstKept(l.data, ageMax, bytesMax, pending, age)
		} else { // only the lower bound of the pending records counts, because deletion is final
			l.Keep.MsMax, l.Keep.BytesMax = ageMax, bytesMax
			wantStart = firstKept(l.data, ageMax, bytesMax, pending/2, age)
			wantLocal = wantStart
		}
		w.until(sec)
		equal(t, fmt.Sprintf("seed %d: start and local start", seed), []core.Offset{l.start, l.localStart}, []core.Offset{wantStart, wantLocal})
		if ageMax == 0 && bytesMax == 0 {
			w.expectTimes("GET .index")
		}
	}
}

func TestTimestampZeroIsATimestamp(t *testing.T) {
	w := start(t, Options{})
	expiring, released := w.addLog(core.Keep{MsMax: 60_000, Tier: uploading().Tier}), w.addLog(core.Keep{Tier: core.Tiering{Upload: true, LocalMs: 60_000}})
	for _, l := range w.logs {
		l.store(startStamp, newBatch(0))
	}
	w.until(sec)
	equal(t, "start and local start", []core.Offset{expiring.start, released.localStart}, []core.Offset{2, 2})
}

func TestNothingIsReleasedWhileUploadsAreOffOrTheStreamIsFenced(t *testing.T) {
	w := start(t, Options{})
	w.addLog(core.Keep{Tier: core.Tiering{LocalMs: 1}}).history(1)
	w.addLog(core.Keep{MsMax: 1, Tier: releasing().Tier}).history(1).Role = core.RoleFenced
	w.until(5 * sec)
	w.expectTimes("Tier")
}

func TestIndexIsDownloadedOnceAndForgottenAfterItHasExpired(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(core.Keep{MsMax: 5000, Tier: uploading().Tier}).history(2)
	l.index(2)
	w.until(7 * sec)
	w.expectTimes("GET .index", 1)
	w.expectTimes("Tier trim", 6)
	equal(t, "loaded indexes", w.service.keeper.streams[l.ID].indexes, [2]loadedIndex{})
}

func TestLostIndexDoesNotBlockOtherTasks(t *testing.T) {
	w := start(t, Options{IndexObjects: 2})
	l := w.addLog(core.Keep{MsMax: 60_000, Tier: releasing().Tier}).history(2).release()
	index := l.index(2)
	delete(w.objects, index)
	l.history(4)
	w.until(20 * sec)
	equal(t, "local start", l.localStart, 48)
	equal(t, "lines in the manifest", len(l.manifest.Objects), 4)
	equal(t, "damage", w.damagedKeys(), []string{index})
}

func TestIndexIsWrittenAtTwiceItsSize(t *testing.T) {
	w := start(t, Options{IndexObjects: 3})
	l := w.addLog(uploading()).history(5)
	w.until(2 * sec)
	l.history(1)
	w.until(5 * sec)
	w.expectTimes("PUT .index", 3)
	equal(t, "objects in the index, and outside", []int{l.manifest.Objects[0].Listed, len(l.manifest.DataObjects())}, []int{3, 3})
}

func TestReleaseStopsAtAnObjectThatCannotBeVerified(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(releasing()).history(releasedMax + 4)
	w.fail("GET " + l.key(releasedMax+2))
	w.until(sec)
	w.expectTimes("Tier release", 1, 1)
	w.expectTimes("PUT")
	equal(t, "local start", l.localStart, l.data[releasedMax+2].Base)
	equal(t, "error", l.job(retentionJob).err, errRefused)
}

func TestDamagedObjectIsUploadedAgainBeforeItsRelease(t *testing.T) {
	for name, c := range map[string]struct {
		damage   func(l *fakeLog)
		repaired bool
	}{
		"missing":        {func(*fakeLog) {}, true},
		"corrupt footer": {func(l *fakeLog) { l.w.objects[l.key(0)] = make([]byte, 1000) }, true},
		"other records":  {func(l *fakeLog) { l.batches[1][batchBytes-2]++ }, false},
		"not on disk":    {func(l *fakeLog) { l.localStart = 2 }, false},
		"upload fails":   {func(l *fakeLog) { l.w.fail("PUT") }, false},
		"upload is lost": {func(l *fakeLog) { l.w.on("GET .log", func() error { delete(l.w.objects, l.key(0)); return nil }) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t, Options{})
			l := w.addLog(releasing()).history(2)
			delete(w.objects, l.key(0))
			c.damage(l)
			w.until(sec)
			equal(t, "restored", bytes.Equal(w.objects[l.key(0)], w.written[l.key(0)]), c.repaired)
			equal(t, "released", l.manifest.Local == 16, c.repaired)
			equal(t, "warnings", w.logged("uploaded a damaged object again") == 1, c.repaired)
			equal(t, "reported as damage", len(w.damagedKeys()) == 1, !c.repaired)
			if l.localStart == 2 {
				w.expectTimes("Read")
			} else {
				w.expectTimes("Read", 1, 1)
			}
		})
	}
}

func TestTurningTieringOffDeletesObjectsOnlyOnRequest(t *testing.T) {
	for name, c := range map[string]struct {
		settings core.Tiering
		start    core.Offset
		closed   bool
	}{
		"keep the history":             {core.Tiering{}, 0, false},
		"history has expired":          {core.Tiering{}, 16, true},
		"discard":                      {core.Tiering{Discard: true}, 0, true},
		"discard together with upload": {core.Tiering{Upload: true, Discard: true}, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t, Options{})
			l := w.addLog(core.Keep{Tier: c.settings}).history(1).release().history(1)
			l.trim(c.start)
			w.until(45 * sec)
			equal(t, "closed", l.manifest == nil, c.closed)
			equal(t, "conflicts", w.conflicts, 0)
			w.expectNoGarbage()
			l.expectReadable()
		})
	}
}

func TestReleasedRecordsAreDeletedEvenIfAReplicaDelaysTheDiscard(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(core.Keep{Tier: core.Tiering{Discard: true}}).history(1).release().history(1)
	w.fail("Tier discard")
	w.until(sec)
	equal(t, "start", l.start, 8)
	w.expectTimes("Tier discard", 1)
}
