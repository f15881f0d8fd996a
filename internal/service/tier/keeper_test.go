package tier

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"trine/internal/core"
)

func (l *fakeLog) job(kind int) job { return l.w.service.keeper.streams[l.ID].jobs[kind] }

// expectReadable reads a whole log, and compares it with what was written.
func (l *fakeLog) expectReadable() {
	l.w.Helper()
	for next := l.start; next < l.end; {
		a := l.consume(next, 1000)
		if a.Err != nil || len(a.Batches) == 0 {
			l.w.Fatalf("read at offset %d: %d batches, %v", next, len(a.Batches), a.Err)
		}
		want, _ := l.between(next, l.end)
		equal(l.w, "batches", a.Batches, want[:len(a.Batches)])
		next = header(a.Batches[len(a.Batches)-1]).Next()
	}
}

func TestOneFailedRequestLosesNothingAndLeavesNoGarbage(t *testing.T) {
	for _, fault := range []error{errRefused, errLostResponse} {
		for _, op := range []string{"PUT", "GET", "LIST", "DIRS", "DELETE", "Read", "Tier", "Sync"} {
			for n, injected := 1, true; injected; n++ {
				injected = false
				t.Run(fmt.Sprint(fault, " ", op, " ", n), func(t *testing.T) {
					w := start(t, Options{IndexObjects: 2, DeleteDelay: 2 * sec})
					l := w.addLog(core.Keep{Tier: core.Tiering{Upload: true, LocalMs: 1}}).history(1)
					w.until(3 * sec) // the daily sweep must not hide garbage
					w.onNth(n, op, func() error { injected = true; return fault })
					l.write(16)
					w.until(14 * sec)
					l.Keep.BytesMax = 16 * batchBytes
					w.until(25 * sec)
					equal(t, "start, local start and lines in the manifest", []int{int(l.start), int(l.localStart), len(l.manifest.Objects)}, []int{8, 40, 4})
					w.expectNoGarbage()
					l.Keep.Tier = core.Tiering{Discard: true}
					w.until(35 * sec)
					equal(t, "manifest", l.manifest, nil)
					w.expectNoGarbage()
				})
			}
		}
	}
}

func TestRandomChangesAndFaultsLoseNothing(t *testing.T) {
	settings := []core.Tiering{{}, {Discard: true}, {Upload: true}, {Upload: true, LocalMs: 2000}, {Upload: true, LocalBytes: 500}}
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			w := start(t, Options{IndexObjects: 2, DeleteDelay: 3 * sec, UploadInterval: 2 * sec})
			l := w.addLog(uploading())
			w.on("", func() error {
				w.latency += core.Time(r.IntN(2)*r.IntN(4)) * 100 * core.Millisecond
				return map[int]error{0: errRefused, 1: errLostResponse}[r.IntN(40)]
			})
			for range 80 {
				switch r.IntN(20) {
				case 0, 1:
					l.Keep.Tier = settings[r.IntN(len(settings))]
				case 2:
					l.trim(l.start + core.Offset(r.Int64N(int64(l.end-l.start)+1))&^1)
				case 3:
					l.follower = !l.follower && r.IntN(2) == 0
				case 4:
					w.restart()
				default:
					l.write(r.IntN(4))
				}
				w.run(time.Duration(r.IntN(20)) * 100 * ms)
			}
			w.heal()
			l.follower, l.Keep.Tier = false, uploading().Tier
			w.run(time.Minute)
			w.skipTo(26 * time.Hour)
			w.run(10 * sec)
			equal(t, "uploaded offsets", l.figures().NextUpload(), l.end)
			w.expectNoGarbage()
			l.expectReadable()
		})
	}
}

func TestFailingJobBacksOffAndIsReported(t *testing.T) {
	w := start(t, Options{})
	w.fail("PUT")
	l := w.addLog(uploading()).write(4)
	w.until(3 * sec)
	equal(t, "problems after two failures", w.service.Status().Problems, nil)
	w.until(4 * sec)
	equal(t, "problems", w.service.Status().Problems, []Problem{{Stream: l.ID, Name: l.Name, UploadDelayMs: 3000, Error: errRefused.Error()}})
	w.until(100 * sec)
	w.expectTimes("PUT", 1, 2, 4, 8, 16, 32, 62, 92)
	equal(t, "warnings", w.logged("keeps failing"), 1)
	l.trim(l.end)
	w.until(122 * sec)
	equal(t, "problems once nothing is left to upload", w.service.Status().Problems, nil)
}

func TestJobsOfEachKindAreLimited(t *testing.T) {
	for pattern, want := range map[string][]float64{
		"PUT":       {1, 1, 3.5, 3.5, 6},
		"Tier trim": {1, 1, 1, 1, 3.5},
		"LIST":      {21, 21, 23.5, 23.5, 26},
	} {
		w := start(t, Options{})
		w.slow(pattern, 2500*ms)
		for range 5 {
			w.addLog(core.Keep{BytesMax: 8 * batchBytes, Tier: uploading().Tier}).history(3).write(4)
		}
		w.until(30 * sec)
		equal(t, pattern, w.times(pattern)[:5], want)
	}
}

func TestQueuedJobIsDroppedIfItsStreamChanges(t *testing.T) {
	for name, change := range map[string]func(*fakeLog){
		"leadership lost":  func(l *fakeLog) { l.follower = true },
		"uploads disabled": func(l *fakeLog) { l.Keep.Tier.Upload = false },
		"fenced":           func(l *fakeLog) { l.Role = core.RoleFenced },
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t, Options{})
			w.slow("PUT", 2500*ms)
			for range 3 {
				w.addLog(uploading()).history(1).write(4)
			}
			w.until(sec)
			l := w.logs[2]
			change(l)
			w.until(9 * sec)
			equal(t, "upload delay", w.service.Status().UploadDelayMs, 0)
			l.follower, l.Keep, l.Role = false, uploading(), core.RoleOwn
			w.until(15 * sec)
			w.expectTimes("PUT", 1, 1, 10)
		})
	}
}

func TestLatePollDoesNotReplaceNewerFigures(t *testing.T) {
	w := start(t, Options{})
	w.slow("Poll", 500*ms)
	w.slow("PUT", 1200*ms) // it ends between a poll and its response
	w.addLog(uploading()).write(4)
	w.until(10 * sec)
	w.expectTimes("PUT", 1.5)
}

func TestForceAppliesOnlyToSelectedStreamsWithoutSettings(t *testing.T) {
	w := start(t, Options{Force: func(s *core.Stream) bool { return s.ID != 3 }})
	forced, configured, other := w.addLog(core.Keep{}).write(4), w.addLog(uploading()).write(4), w.addLog(core.Keep{}).history(1).write(4)
	w.until(3 * sec)
	for l, want := range map[*fakeLog][]core.Offset{forced: {8, 8}, configured: {8, 0}, other: {8, 0}} {
		equal(t, l.Name+": uploaded and released offsets", []core.Offset{l.manifest.End, l.localStart}, want)
	}
}
