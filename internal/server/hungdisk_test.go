package server

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// blockedOutput accepts nothing until open is closed.
type blockedOutput struct {
	open chan struct{}
	bytes.Buffer
}

func (b *blockedOutput) Write(p []byte) (int, error) {
	<-b.open
	return b.Buffer.Write(p)
}

func TestBlockedLogOutputDelaysOneLineAndUsesBoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &blockedOutput{open: make(chan struct{})}
		w, began := &logWriter{out: out}, time.Now()
		line := strings.Repeat("x", 1023) + "\n"
		const kept = 1 + logBufferMax/1024
		for range kept + 7 {
			fmt.Fprint(w, line)
		}
		if w.flush(logFlushMax); time.Since(began) != logPatience+logFlushMax {
			t.Errorf("logging and flushing took %v", time.Since(began))
		}
		close(out.open)
		synctest.Wait()
		fmt.Fprint(w, "last\n")
		rest, ok := strings.CutPrefix(out.String(), strings.Repeat(line, kept))
		if !ok || !strings.HasSuffix(rest, "lines dropped\" lines=7\nlast\n") {
			t.Errorf("the output has %d bytes, and ends with %q", out.Len(), rest[max(0, len(rest)-200):])
		}
	})
}

func TestFileQueryReturnsThePreviousResultWhileTheDiskHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q fileQuery[int]
		if got := q.get(func() int { time.Sleep(time.Minute); return 1 }); got != 1 {
			t.Errorf("first result: %d", got)
		}
		resume, asked, began := make(chan struct{}), 0, time.Now()
		for range 3 {
			if got := q.get(func() int { asked++; <-resume; return 2 }); got != 1 {
				t.Errorf("while the disk hangs: %d", got)
			}
		}
		close(resume)
		if synctest.Wait(); asked != 1 || time.Since(began) != fileQueryPatience {
			t.Errorf("asked %d times, waited %v", asked, time.Since(began))
		}
		if got := q.get(func() int { return 3 }); got != 3 {
			t.Errorf("after the disk returned: %d", got)
		}
	})
}
