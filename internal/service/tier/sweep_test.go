package tier

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"trine/internal/core"
)

const day = 24 * time.Hour

// plant writes an object that no manifest lists.
func (w *world) plant(directory string, o core.TierObject) string {
	o.ID = w.Random()
	key := Key(directory, &o)
	w.objects[key] = []byte("orphan")
	return key
}

func (w *world) has(key string) bool { return w.objects[key] != nil }

func TestExpiredObjectsAreDeletedAfterTheDelay(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(6)
	l.index(2)
	l.index(2)
	first, second := l.key(0), l.key(1)
	w.until(30 * sec)
	w.visited = 0
	l.trim(8)
	w.until(40 * sec)
	l.trim(16)
	w.until(60 * sec)
	equal(t, "listed keys: two below offset 8, and the one that ends the listing", w.visited, 3)
	w.until(120 * sec)
	w.expectTimes("DELETE "+first, 51)
	w.expectTimes("DELETE "+second, 71)
	w.expectTimes("DELETE", 51, 71)
	w.expectTimes("LIST cluster/1/first/*", 51, 71)
	w.expectTimes("GET .index", 21, 21) // the second index begins at the limit of the last sweep
	w.expectTimes("GET .log")
	w.expectNoGarbage()
}

func TestWholeDirectoryIsListedOnceADay(t *testing.T) {
	w := start(t, Options{})
	w.addLog(uploading()).history(1)
	w.until(30 * sec)
	w.skipTo(day)
	w.run(time.Minute)
	w.expectTimes("LIST", 21, (day + 41*sec).Seconds())
	w.expectTimes("LIST cluster/1/*", w.times("LIST")...)
}

// The manifest has the offsets from 8 to 48. An index lists those from 8 to 24, and another those from 24 to 32.
func TestSweepDeletesOnlyWhatTheManifestCanNeverAccept(t *testing.T) {
	const own, lost, old = "cluster/1/first", "cluster/1/lost", orphanAgeMs + 1
	retention := func(ms int64) func(*fakeLog) { return func(l *fakeLog) { l.Keep.MsMax = ms } }
	loseIndex := func(l *fakeLog) { delete(l.w.objects, Key(own, &l.manifest.Objects[1])) }
	for name, c := range map[string]struct {
		directory  string
		base, next core.Offset
		listed     int
		ageMs      core.Stamp
		change     func(*fakeLog)
		deleted    bool
	}{
		"expired":                     {own, 0, 8, 0, 0, nil, true},
		"replaced by another upload":  {own, 47, 60, 0, 0, nil, true},
		"may be the next upload":      {own, 48, 56, 0, old - 1, nil, false},
		"too old to be added":         {own, 48, 56, 0, old, nil, true},
		"replaced by another index":   {own, 24, 40, 1, 0, nil, true},
		"may be the next index":       {own, 32, 48, 1, old - 1, nil, false},
		"index too old to be added":   {own, 32, 48, 1, old, nil, true},
		"index without data objects":  {own, 32, 48, 1, 0, func(l *fakeLog) { l.index(2) }, true},
		"may be in a lost index":      {own, 24, 32, 0, old, loseIndex, false},
		"begins before a lost index":  {own, 23, 32, 0, 0, loseIndex, true},
		"ends after a lost index":     {own, 24, 33, 0, 0, loseIndex, true},
		"lost manifest":               {lost, 0, 8, 0, 9 * old, nil, false},
		"lost manifest, retained":     {lost, 0, 8, 0, 2 * old, retention(2 * old), false},
		"lost manifest, expired":      {lost, 0, 8, 0, 2*old + 1, retention(2 * old), true},
		"lost manifest, under a day":  {lost, 0, 8, 0, old - 1, retention(60_000), false},
		"lost manifest, fenced":       {lost, 0, 8, 0, 9 * old, func(l *fakeLog) { l.Keep.MsMax, l.Role = old, core.RoleFenced }, false},
		"expired in a fenced stream":  {own, 0, 8, 0, 0, func(l *fakeLog) { l.Role = core.RoleFenced }, true},
		"directory of another stream": {"cluster/10/first", 0, 8, 0, 9 * old, func(l *fakeLog) { l.Keep.MsMax, l.w.addLog(core.Keep{}).ID = old, 10 }, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t, Options{})
			l := w.addLog(uploading()).history(6)
			l.trim(8)
			l.index(2)
			l.index(1)
			foreign := own + "/!notes"
			w.objects[foreign] = []byte("text")
			key := w.plant(c.directory, core.TierObject{Base: c.base, Next: c.next, Listed: c.listed, Created: startStamp + 21_000 - c.ageMs})
			if c.change != nil {
				c.change(l)
			}
			w.until(21 * sec)
			w.expectTimes("LIST", 21)
			equal(t, "deleted", !w.has(key), c.deleted)
			equal(t, "foreign object is kept", w.has(foreign), true)
		})
	}
}

func TestOnlyAFailedUploadCausesAnEarlySearchForOrphans(t *testing.T) {
	for pattern, lists := range map[string]int{"none": 1, "PUT .log": 2, "Tier add": 2, "PUT .index": 2, "Tier index": 2} {
		t.Run(pattern, func(t *testing.T) {
			w := start(t, Options{IndexObjects: 2})
			l := w.addLog(uploading()).history(3)
			w.until(25 * sec)
			w.onNth(1, pattern, func() error { return errLostResponse })
			l.write(4)
			w.until(50 * sec)
			equal(t, "listings", w.count("LIST"), lists)
			w.expectNoGarbage()
		})
	}
}

func TestSweepObeysTheManifestAfterTheListing(t *testing.T) {
	for name, change := range map[string]func(l *fakeLog, before fakeLog){
		"trim undone by an election": func(l *fakeLog, before fakeLog) { *l = before },
		"manifest lost":              func(l *fakeLog, _ fakeLog) { l.manifest, l.data = nil, nil },
		"another manifest": func(l *fakeLog, _ fakeLog) {
			l.manifest, l.data = &core.Manifest{Directory: "cluster/1/second", Start: 16, End: 16}, nil
		},
		"leadership lost": func(l *fakeLog, _ fakeLog) { l.follower = true },
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t, Options{})
			l := w.addLog(uploading()).history(2)
			before := *l
			l.trim(8)
			w.onNth(1, "Tier read", func() error { change(l, before); return nil })
			w.until(21 * sec)
			w.expectTimes("Tier read", 21)
			w.expectTimes("DELETE")
		})
	}
}

func TestObjectsExpireAgainAfterAnElectionHasUndoneTheirTrim(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(2)
	before := *l
	l.trim(8)
	w.until(10 * sec)
	*l = before
	w.until(30 * sec)
	l.trim(8)
	w.until(60 * sec)
	w.expectTimes("DELETE", 51)
}

func TestNewManifestGetsItsOwnSweeps(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(1)
	w.slow("LIST", 5*sec)
	w.until(22 * sec)
	l.manifest, l.data = nil, nil
	l.write(4)
	w.until(100 * sec)
	w.expectTimes("LIST cluster/1/*", 21, 46)
	w.expectTimes("DELETE")
}

func TestReopenedManifestDeletesOldObjectsAsNewOnesPassThem(t *testing.T) {
	for _, reopen := range []time.Duration{5 * sec, 22 * sec} { // before the sweep, and during its listing
		t.Run(fmt.Sprint(reopen), func(t *testing.T) {
			w := start(t, Options{})
			l := w.addLog(core.Keep{Tier: core.Tiering{Discard: true}}).history(2)
			first, second := l.key(0), l.key(1)
			w.slow("LIST", 5*sec)
			w.until(reopen)
			l.Keep, l.open = uploading(), []core.Offset{8}
			w.until(80 * sec)
			equal(t, "directory", l.manifest.Directory, "cluster/1/first")
			equal(t, "old objects", []bool{w.has(first), w.has(second)}, []bool{false, true})
			l.open = nil
			w.until(140 * sec)
			w.expectNoGarbage()
			lists := w.count("LIST")
			w.until(200 * sec)
			equal(t, "listings", w.count("LIST"), lists)
			w.expectTimes("Tier close")
		})
	}
}

func TestDailySweepRepairsOrReportsMissingObjects(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(2).release().history(4)
	l.index(3)
	index := l.index(1)
	delete(w.objects, l.key(1))
	w.objects[l.key(2)] = w.objects[l.key(2)][:batchBytes]
	delete(w.objects, index)
	delete(w.objects, l.key(4))
	l.batches[16][batchBytes-2]++ // that object cannot be rebuilt
	delete(w.objects, l.key(5))
	w.onNth(1, "Tier read", func() error { l.history(1); return nil }) // it is not in the listing
	w.until(29 * sec)
	w.expectTimes("PUT", 21, 21)
	w.expectTimes("GET " + l.key(0))
	w.expectTimes("GET " + l.key(6))
	equal(t, "damage", w.damagedKeys(), []string{l.key(1), index, l.key(4)})
	w.until(70 * sec)
	w.expectTimes("LIST", 21) // another sweep would not help
}

func TestCorruptIndexIsReportedAndKeepsItsObjects(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(3)
	index := l.index(2)
	w.objects[index][0]++
	w.until(25 * sec)
	equal(t, "damage", w.damagedKeys(), []string{index})
	w.expectTimes("LIST", 21)
	w.expectTimes("Read")
	w.expectNoGarbage()
}

func TestSweepChecksALimitedNumberOfUnrepairableObjects(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(damageMax + 1).release().history(1)
	for _, key := range l.keys() {
		delete(w.objects, key)
	}
	w.until(21 * sec)
	equal(t, "checks, with two of the repaired object", w.count("GET .log"), damageMax+2)
	w.expectTimes("PUT "+l.key(damageMax+1), 21)
}

func TestInterruptedSweepIsRepeated(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*fakeLog)
		again float64
	}{
		"listing fails":       {func(l *fakeLog) { l.w.onNth(1, "LIST", refuse) }, 22},
		"manifest read fails": {func(l *fakeLog) { l.w.onNth(1, "Tier read", refuse) }, 22},
		"index read fails":    {func(l *fakeLog) { l.w.onNth(1, "GET .index", refuse) }, 22},
		"check fails":         {func(l *fakeLog) { l.w.onNth(1, "GET .log", refuse) }, 22},
		"disk read fails":     {func(l *fakeLog) { l.w.onNth(1, "Read", refuse) }, 22},
		"repair fails":        {func(l *fakeLog) { l.w.onNth(1, "PUT", refuse) }, 22},
		"outage begins": {func(l *fakeLog) {
			l.w.onNth(1, "LIST", func() error { l.w.latency = 11 * core.Second; return nil })
			l.w.onNth(3, "GET marker", refuse)
		}, 41},
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t, Options{})
			l := w.addLog(uploading()).history(3)
			l.index(1)
			delete(w.objects, l.key(1))
			delete(w.objects, l.key(2)) // its repair must not hide the earlier failure
			c.fault(l)
			w.until(70 * sec)
			w.expectTimes("LIST cluster/1/*", 21, c.again)
			w.expectNoGarbage()
		})
	}
}

func TestFormerLeaderStopsCheckingObjects(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(2).release()
	delete(w.objects, l.key(0))
	delete(w.objects, l.key(1))
	w.slow("GET .log", 2*sec)
	w.until(21 * sec)
	l.follower = true
	w.until(29 * sec)
	w.expectTimes("GET .log", 21)
}

func TestObjectsOfDeletedStreamsAreDeleted(t *testing.T) {
	w := start(t, Options{})
	o := core.TierObject{Next: 8}
	recent := w.addLog(uploading()).history(1)
	recent.follower, recent.unsynced = true, true
	garbage := []string{w.plant("cluster/5/a", o), w.plant("cluster/5/b", o), w.plant("cluster/6/a", o)}
	kept := []string{w.plant("other/5/a", o), w.plant("cluster/backup/a", o), "cluster/5/!notes"}
	w.objects[kept[2]] = []byte("text")
	w.until(20 * sec)
	equal(t, "garbage is left", slices.ContainsFunc(garbage, w.has), false)
	equal(t, "other objects", len(w.objects), len(kept)+2)
	equal(t, "warnings", w.logged("failed to delete"), 0)
	w.skipTo(time.Hour)
	w.run(30 * sec)
	w.expectTimes("DIRS cluster/", 20, 3620)
}

func TestDeletionOfAStreamBringsTheSearchForward(t *testing.T) {
	w := start(t, Options{})
	w.addLog(uploading()).history(1)
	w.until(30 * sec)
	w.logs = nil
	w.until(100 * sec)
	w.expectTimes("DIRS", 20, 51)
	w.expectNoGarbage()
	w.skipTo(2 * time.Hour)
	w.expectTimes("Sync", 20, 51) // an empty directory needs none
}

func TestSearchForDeletedStreamsRunsOnceAtATime(t *testing.T) {
	w := start(t, Options{})
	w.slow("DIRS", 2*time.Hour)
	w.until(20 * sec)
	w.skipTo(90 * time.Minute)
	w.expectTimes("DIRS", 20)
}

func TestFailedSearchForDeletedStreamsIsRepeatedSoon(t *testing.T) {
	for _, op := range []string{"DIRS", "Sync", "LIST", "DELETE"} {
		t.Run(op, func(t *testing.T) {
			w := start(t, Options{DeleteDelay: 70 * sec})
			w.plant("cluster/5/a", core.TierObject{Next: 8})
			w.onNth(1, op, refuse)
			w.until(130 * sec)
			w.expectTimes("DIRS", 70, 130)
			equal(t, "warnings", w.logged("failed to delete"), 1)
			w.expectNoGarbage()
		})
	}
}
