package node

import (
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

func TestLargeWriteDelaysOnlyItsOwnStream(t *testing.T) {
	for _, flush := range []core.Flush{core.FlushEach, core.FlushLazy} {
		fs, n, appendToOther := alone(t, flush)
		if err := appendToOther(); err != nil {
			t.Fatal(err)
		}
		defined := make(chan *core.Stream, 1)
		n.Streams().Define(core.Definition{Name: "t/large", Policy: core.Single(flush)}, func(s *core.Stream, _ error) { defined <- s })
		stream, results := <-defined, make(appended, 3)
		appendBytes := func(size int) {
			n.Log().Append([]core.Append{{Stream: stream.ID, To: results, Records: []core.Record{{Stamp: -1, Value: make([]byte, size)}}}})
		}
		if appendBytes(1); <-results != nil {
			t.Fatal("the first append failed")
		}

		blocked, resume := make(chan struct{}), make(chan struct{})
		fs.Inject(vfs.Fault{Op: vfs.OpWrite, Name: ".seg", Times: 1, Delay: func() { close(blocked); <-resume }})
		appendBytes(4 << 20)
		<-blocked
		appendBytes(1)
		go func() { results <- appendToOther() }()
		select {
		case err := <-results:
			if err != nil {
				t.Errorf("flush %d: append to the other stream: %v", flush, err)
			}
		case <-time.After(30 * time.Second):
			t.Errorf("flush %d: the other stream waits for the large write", flush)
		}
		close(resume)
		for range 2 {
			if err := <-results; err != nil {
				t.Errorf("flush %d: append to the stream of the large write: %v", flush, err)
			}
		}
	}
}

func TestWritesThatWaitForAnotherWriterAreCountedAndWrittenAtClose(t *testing.T) {
	const large = 4 << 20
	fs, n, _ := alone(t, core.FlushEach)
	defined := make(chan *core.Stream, 1)
	n.Streams().Define(core.Definition{Name: "t/large", Policy: core.Single(core.FlushEach)}, func(s *core.Stream, _ error) { defined <- s })
	id, results, resume := (<-defined).ID, make(appended, 3), make(chan struct{})
	submit := func(size int) {
		n.Log().Append([]core.Append{{Stream: id, To: results, Records: []core.Record{{Stamp: -1, Value: make([]byte, size)}}}})
		stepped := make(chan struct{})
		n.Log().Survey(core.SurveyAsk{Stream: id, Here: true}, func(core.Survey, error) { close(stepped) })
		<-stepped
	}
	submit(1)
	<-results
	fs.Inject(vfs.Fault{Op: vfs.OpSync, Name: "/wal/", Times: 1, Delay: func() { <-resume }})
	submit(1)
	submit(large)
	if got := n.memory.queued.Load(); got < large {
		t.Errorf("only %d bytes count as queued", got)
	}
	go func() { <-n.loopDone; close(resume) }()
	n.Close()
	if got := n.disk.Bytes(id); got < large {
		t.Errorf("only %d bytes were written", got)
	}
}
