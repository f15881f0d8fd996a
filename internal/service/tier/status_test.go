package tier

import (
	"testing"

	"trine/internal/core"
)

func TestStatusListsTheLongestDelaysFirst(t *testing.T) {
	w := start(t, Options{})
	for range problemsMax + 1 {
		w.addLog(uploading()).write(4).open = []core.Offset{0}
	}
	first := w.logs[0]
	first.follower = true
	w.until(sec)
	first.follower, w.logs[1].follower = false, true
	w.until(2 * sec)
	w.logs[1].follower = false
	w.until(3 * sec)
	w.skipTo(63 * sec)
	s := w.service.Status()
	equal(t, "longest delay", s.UploadDelayMs, 62_000)
	equal(t, "problems", len(s.Problems), problemsMax)
	for i, p := range s.Problems[:problemsMax-1] {
		equal(t, "stream", p.Stream, core.StreamID(i+3))
	}
	equal(t, "last stream", s.Problems[problemsMax-1].Stream, first.ID)
}

func TestProblemNamesTheFirstFailingJob(t *testing.T) {
	w := start(t, Options{DeleteDelay: sec})
	l := w.addLog(releasing()).history(1).write(4)
	w.on("LIST", func() error { return errLostResponse })
	w.on("GET .log", func() error { return errLostResponse })
	w.fail("PUT")
	w.until(9 * sec)
	s := w.service.Status()
	equal(t, "problems", s.Problems, []Problem{{Stream: l.ID, Name: l.Name, UploadDelayMs: 8000, Error: errRefused.Error()}})
	equal(t, "uploads", s.Uploads, Totals{Requests: 4, Errors: 4})
}
