package tier

import (
	"testing"
	"time"

	"trine/internal/core"
)

const foreignToken = "fedcba9876543210"

// runHours lets hours pass, of which it simulates only one minute each.
func (w *world) runHours(n int) {
	for range n {
		w.skipTo(w.elapsed() + time.Hour)
		w.run(time.Minute)
	}
}

func TestUnknownObjectsAreKeptForAWeekAfterTheMarkerIsConfirmed(t *testing.T) {
	w := start(t, Options{})
	w.objects[testMarker] = []byte(foreignToken)
	l := w.addLog(uploading()).history(3)
	l.Keep.MsMax = (30 * day).Milliseconds()
	expired := l.key(0)
	l.trim(8)
	// These objects are dated 1970, so by the time of day they are decades old.
	unknown := map[string]string{
		"offsets that were written again": w.plant(l.manifest.Directory, core.TierObject{Base: 16, Next: 24}),
		"later offsets":                   w.plant(l.manifest.Directory, core.TierObject{Base: 24, Next: 32}),
		"later manifest":                  w.plant("cluster/1/later", core.TierObject{Next: 8}),
		"later stream":                    w.plant("cluster/5/a", core.TierObject{Next: 8}),
	}
	w.run(time.Minute)
	w.runHours(48) // the time before the confirmation does not count
	w.expectTimes("Put "+holdKey, 10)

	w.objects[testMarker] = []byte(testToken)
	w.run(time.Minute)
	equal(t, "expired object exists", w.has(expired), false)
	w.runHours(100)
	w.restart()
	w.run(time.Minute)
	w.runHours(67)
	for name, key := range unknown {
		equal(t, name+": object exists", w.has(key), true)
	}
	w.runHours(1)
	equal(t, "on hold", w.service.onHold(), false)
	w.runHours(25)
	w.expectNoGarbage()
}

func TestMarkerCanBeConfirmedOnlyAfterTheHoldIsStored(t *testing.T) {
	w := start(t, Options{})
	w.setDocument(holdKey, []byte("1")) // the rest of an earlier hold
	w.objects[testMarker] = []byte(foreignToken)
	w.onNth(1, "Put", refuse)
	w.until(10 * sec)
	equal(t, "error", w.service.Status().Error, errRefused.Error())
	w.until(20 * sec)
	contains(t, "error", w.service.Status().Error, "write the text "+testToken)
	equal(t, "remaining hours", string(w.docs[holdKey].Value), "168")
}

func TestHourThatAnotherNodeHasCountedIsNotCountedAgain(t *testing.T) {
	w := start(t, Options{})
	w.setDocument(holdKey, []byte("10"))
	w.run(time.Minute)
	w.skipTo(59 * time.Minute)
	w.setDocument(holdKey, []byte("9"))
	w.run(5 * time.Minute)
	equal(t, "remaining hours", string(w.docs[holdKey].Value), "9")
	w.skipTo(365 * day)
	w.run(time.Minute)
	equal(t, "remaining hours after a jump of both clocks", string(w.docs[holdKey].Value), "8")
}
