package tier

import (
	"slices"
	"testing"
	"time"

	"trine/internal/core"
)

const mib = 1 << 20

func TestSmallSegmentsAndLocalLimitsReduceTheObjectSize(t *testing.T) {
	k := &start(t, Options{ObjectBytes: 32 * mib}).service.keeper
	for _, c := range []struct{ segment, local, want int64 }{
		{0, 0, 32 * mib}, {64 * mib, 200 * mib, 32 * mib}, {3 * mib, 0, 3 * mib}, {1, 0, mib},
		{0, 40 * mib, 10 * mib}, {0, 1, 8 * mib}, {3 * mib, 40 * mib, 3 * mib},
	} {
		if got := k.objectBytes(&core.Keep{SegmentBytes: c.segment, Tier: core.Tiering{LocalBytes: c.local}}); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestUploadBeginsWithAFullObjectOrAfterAWait(t *testing.T) {
	on := uploading().Tier
	for name, c := range map[string]struct {
		keep           core.Keep
		batches, reads int
		want           []float64
	}{
		"full objects":     {core.Keep{Tier: on}, 8, 4, []float64{1, 1}},
		"upload interval":  {core.Keep{Tier: core.Tiering{Upload: true, LocalMs: 1000}}, 3, 1, []float64{41}},
		"segment age":      {core.Keep{Tier: on, SegmentMs: 5000}, 3, 1, []float64{6}},
		"short retention":  {core.Keep{Tier: on, MsMax: 128_000}, 3, 1, []float64{33}},
		"no records":       {core.Keep{Tier: on}, 0, 0, nil},
		"uploads disabled": {core.Keep{}, 8, 0, nil},
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t, Options{})
			w.addLog(c.keep).history(1).write(c.batches)
			w.until(50 * sec)
			w.expectTimes("PUT", c.want...)
			equal(t, "reads", w.count("Read"), c.reads)
			equal(t, "borrowed buffers", w.borrowed, 0)
		})
	}
}

func TestEachRemainderWaitsForItsOwnInterval(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).write(1)
	w.until(10 * sec)
	l.write(4)
	w.until(60 * sec)
	l.write(1)
	w.until(110 * sec)
	w.expectTimes("PUT", 11, 51, 101)
	equal(t, "ends of the objects", l.ends(), []core.Offset{8, 10, 12})
	equal(t, "creation time", l.data[0].Created, startStamp+11_000)
	contains(t, "directory", l.manifest.Directory, "cluster/1/")
}

func TestObjectSpansALimitedTime(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(core.Keep{SegmentMs: 5000, Tier: uploading().Tier})
	l.append(newBatch(100_000), newBatch(130_000), newBatch(130_001))
	w.until(20 * sec)
	equal(t, "ends of the objects", l.ends(), []core.Offset{4, 6})
	w.expectTimes("PUT", 6, 6)
}

func TestUploadsStopAtAnOpenTransaction(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).write(6)
	l.open = []core.Offset{4}
	w.until(60 * sec)
	equal(t, "problems", w.service.Status().Problems, nil)
	w.until(61 * sec)
	equal(t, "problems", w.service.Status().Problems,
		[]Problem{{Stream: l.ID, Name: l.Name, UploadDelayMs: 60_000, OpenTransaction: new(core.Offset(4))}})
	w.expectTimes("Read", 1)
	l.open = nil
	w.until(62 * sec)
	equal(t, "ends of the objects", l.ends(), []core.Offset{4, 12})
}

func TestUploadDelayCountsFromTheLastSuccess(t *testing.T) {
	w := start(t, Options{})
	w.slow("PUT", 5*sec)
	w.addLog(uploading()).write(8)
	w.until(8 * sec)
	equal(t, "delay of the second object", w.service.Status().UploadDelayMs, 2000)
	equal(t, "memory of a running upload", w.memory, 4*batchBytes)

	w = start(t, Options{})
	w.fail("PUT")
	l := w.addLog(core.Keep{SegmentMs: 1000, Tier: uploading().Tier}).write(1)
	w.until(4 * sec)
	equal(t, "delay", w.service.Status().UploadDelayMs, 2000)
	equal(t, "buffers that the HTTP client may still read", w.borrowed, w.count("PUT"))
	l.Keep.SegmentMs = 0
	w.until(6 * sec)
	equal(t, "delay of an upload that is no longer due", w.service.Status().UploadDelayMs, 0)
}

func TestUploadRateIsSharedByAllStreams(t *testing.T) {
	w := start(t, Options{UploadRate: 200})
	w.addLog(uploading()).write(8)
	l := w.addLog(uploading()).write(4)
	w.until(20 * sec)
	l.write(8)
	w.until(30 * sec)
	w.expectTimes("PUT", 1, 3, 5, 21, 23)
}

func TestIncompleteDraftIsNotUploaded(t *testing.T) {
	for name, c := range map[string]struct {
		read   int
		change func(*fakeLog)
		want   string
	}{
		"invalid magic byte": {2, func(l *fakeLog) { l.batches[4][16] = 9 }, "parse batch"},
		"no batches":         {1, func(l *fakeLog) { l.open = []core.Offset{0} }, errNoBatches.Error()},
		"new leader":         {2, func(l *fakeLog) { l.Epoch++ }, core.Fail("read", core.Fenced, "").Error()},
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t, Options{ObjectBytes: 6 * batchBytes})
			l := w.addLog(uploading()).write(12)
			w.onNth(c.read, "Read", func() error { c.change(l); return nil })
			w.until(sec)
			w.expectTimes("PUT")
			contains(t, "error", l.job(uploadJob).err.Error(), c.want)
		})
	}
}

func TestUploadsCountAsStalledUntilAMinuteAfterCatchingUp(t *testing.T) {
	for name, c := range map[string]struct {
		fault   string
		batches int
		heal    time.Duration
		want    []float64
	}{
		"outage":                     {"GET", 4, 15 * sec, []float64{12, 80}},
		"outage without due uploads": {"GET", 3, 15 * sec, nil},
		"failure for 31 s":           {"PUT", 4, 40 * sec, nil},
		"failure for 61 s":           {"PUT", 4, 70 * sec, []float64{72, 131}},
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t, Options{})
			w.fail(c.fault)
			w.until(10 * sec)
			w.addLog(uploading()).write(c.batches)
			var stalled []float64
			for w.elapsed() < 140*sec {
				if w.run(sec); w.elapsed() == c.heal {
					w.heal()
				}
				if w.stalled {
					stalled = append(stalled, w.elapsed().Seconds())
				}
			}
			if stalled != nil {
				stalled = []float64{slices.Min(stalled), slices.Max(stalled)}
			}
			equal(t, "first and last stalled poll", stalled, c.want)
		})
	}
}
