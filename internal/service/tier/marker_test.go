package tier

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
)

// claimed returns the directory and the tokens in the cluster metadata.
func (w *world) claimed() (directory string, tokens []string) {
	words := strings.Fields(string(w.docs[DirectoryKey].Value))
	return words[0], words[1:]
}

func TestUnusedBucketIsCheckedUntilTheFirstSuccess(t *testing.T) {
	w := newWorld(t, Options{})
	w.fail("LIST")
	w.restart()
	w.until(15 * sec)
	equal(t, "status", w.service.Status(), Status{URL: "s3://test", Error: errRefused.Error(), FailingMs: 15_000})
	equal(t, "log entries", w.logged("available again"), 0)
	w.heal()
	w.until(60 * sec)
	equal(t, "status", w.service.Status(), Status{URL: "s3://test"})
	w.expectTimes("LIST", 0, 10, 20)
	equal(t, "log entries", []int{w.logged("is unavailable"), w.logged("available again")}, []int{1, 1})
	equal(t, "objects and documents", len(w.objects)+len(w.docs), 0)

	w.objects[testMarker] = []byte(testToken) // another node begins to use it
	w.setDocument(DirectoryKey, []byte("cluster "+testToken))
	w.until(85 * sec)
	w.expectTimes("GET marker", 61, 71, 81)
	equal(t, "log entries", w.logged("available again"), 1)
}

func TestSlowCheckIsReportedAndNotRepeatedMeanwhile(t *testing.T) {
	w := start(t, Options{})
	w.slow("GET marker", 25*sec)
	w.until(15*sec - ms)
	equal(t, "error", w.service.Status().Error, "")
	w.until(15 * sec)
	equal(t, "status", w.service.Status(), Status{URL: "s3://test", Error: errSlow.Error(), FailingMs: 5000})
	w.until(34 * sec)
	w.expectTimes("GET marker", 0, 10)
}

func TestFirstUploadCreatesOneDirectory(t *testing.T) {
	for name, c := range map[string]struct {
		fault   func(*world)
		upload  float64
		markers int
	}{
		"no fault":            {func(*world) {}, 3, 1},
		"marker is refused":   {func(w *world) { w.onNth(1, "PUT marker", refuse) }, 13, 1},
		"metadata is refused": {func(w *world) { w.onNth(1, "Put", refuse) }, 4, 2},
		"response is lost":    {func(w *world) { w.onNth(1, "Put", func() error { return errLostResponse }) }, 3, 1},
		"other node is faster": {func(w *world) {
			w.objects[testMarker] = []byte(testToken)
			w.onNth(1, "Put", func() error { w.setDocument(DirectoryKey, []byte("cluster "+testToken)); return nil })
		}, 3, 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, Options{})
			w.restart()
			l := w.addLog(uploading()).write(4)
			c.fault(w)
			w.until(15 * sec)
			w.expectTimes("PUT .log", c.upload)
			directory, tokens := w.claimed()
			equal(t, "tokens", tokens, []string{string(w.objects[directory+"/marker"])})
			contains(t, "key", l.key(0), directory+"/1/")
			equal(t, "markers", len(w.objects)-1, c.markers)
		})
	}
}

func TestTokenIsRenewedFirstInTheMetadata(t *testing.T) {
	w := start(t, Options{MarkerInterval: 30 * sec})
	w.until(140 * sec)
	w.expectTimes("PUT marker", 60, 100, 140) // an interval begins when a check sees the new token
	_, tokens := w.claimed()
	equal(t, "tokens", []string{tokens[0], tokens[3]}, []string{string(w.objects[testMarker]), testToken})
	equal(t, "distinct tokens", len(slices.Compact(slices.Sorted(slices.Values(tokens)))), 4)

	w.until(160 * sec)
	w.setDocument(DirectoryKey, w.docs[DirectoryKey].Value) // as if another node had renewed it
	w.fail("Put")
	w.until(235 * sec)
	w.expectTimes("Put", 60, 100, 140, 200, 230)
	w.expectTimes("PUT marker", 60, 100, 140)
	w.expectTimes("Sync")
}

func TestTokenInTheMarkerStaysValidWhileItCannotBeReplaced(t *testing.T) {
	w := start(t, Options{MarkerInterval: sec})
	w.fail("PUT")
	w.until(250 * sec)
	_, tokens := w.claimed()
	equal(t, "renewals", w.count("PUT marker") > tokensKept, true)
	equal(t, "tokens", len(tokens), tokensKept)
	equal(t, "second token", tokens[1], testToken)
	equal(t, "error", w.service.Status().Error, "")
}

func TestUnknownTokenIsLookedUpInCurrentMetadata(t *testing.T) {
	const token = "fedcba9876543210"
	w := start(t, Options{})
	w.objects[testMarker] = []byte(token)
	w.unsynced[DirectoryKey] = core.Document{Value: []byte("cluster " + token + " " + testToken), Revision: 99}
	w.onNth(1, "Sync", refuse)
	w.until(10 * sec)
	equal(t, "error", w.service.Status().Error, errRefused.Error())
	w.until(20 * sec)
	equal(t, "error", w.service.Status().Error, "")
}

func TestNothingChangesUntilTheMarkerIsConfirmed(t *testing.T) {
	for want, fault := range map[string]func(*world){
		"s3://test/cluster/marker is missing": func(w *world) { delete(w.objects, testMarker) },
		"was changed by another copy":         func(w *world) { w.objects[testMarker] = []byte("fedcba9876543210") },
		errRefused.Error():                    func(w *world) { w.fail("GET marker") },
	} {
		t.Run(want, func(t *testing.T) {
			w := start(t, Options{IndexObjects: 2, MarkerInterval: 10 * sec})
			fault(w)
			w.until(10 * sec)
			l := w.addLog(core.Keep{MsMax: 3_600_000, Tier: releasing().Tier}).history(3)
			l.index(2)
			l.release().history(4).write(4).trim(8)
			w.plant("cluster/5/a", core.TierObject{Next: 8})
			before := maps.Clone(w.objects)
			w.until(65 * sec)
			contains(t, "error", w.service.Status().Error, want)
			if w.hooks == nil {
				contains(t, "remedy", w.service.Status().Error, "write the text "+testToken)
			}
			equal(t, "objects", w.objects, before)
			w.expectTimes("GET", 0, 10, 20, 30, 40, 50, 60)
			w.expectTimes("Tier")
			equal(t, "metadata changes other than the hold", w.count("Put")-w.count("Put "+holdKey), 0)
			l.expectReadable()

			w.heal()
			w.objects[testMarker] = []byte(testToken)
			w.until(100 * sec)
			equal(t, "local start", l.localStart, l.end)
			if strings.Contains(want, "another copy") {
				w.runHours(holdHours + 1)
			}
			w.expectNoGarbage()
		})
	}
}

func TestLeadersCheckTheirObjectsOnceAfterTheMarkerWasMissing(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(2)
	w.addLog(uploading()).history(1).trim(8)
	w.until(25 * sec)
	clear(w.objects)
	w.until(35 * sec)
	orphan := w.plant(l.manifest.Directory, core.TierObject{Next: 8})
	w.objects[testMarker] = []byte(testToken)
	w.onNth(1, "LIST", refuse)
	w.until(100 * sec)
	w.expectTimes("LIST cluster/1/*", 21, 42, 43)
	w.expectTimes("LIST cluster/2/*", 21)
	w.expectTimes("PUT .log", 43, 43)
	equal(t, "the check deletes nothing", w.has(orphan), true)
	equal(t, "time in the record", w.record().markerRestored, startStamp+40_000)

	w.restart() // a new leader checks at once
	w.until(105 * sec)
	w.expectTimes("LIST cluster/1/*", 21, 42, 43, 101)
	w.skipTo(day + 40*sec)
	equal(t, "time in the record after a day", w.record().markerRestored, startStamp+40_000)
	w.run(sec)
	_, found := w.docs[damageKey]
	equal(t, "record exists", found, false)
	lists := w.count("LIST")
	w.run(5 * sec)
	equal(t, "listings", w.count("LIST"), lists)
}
