package node

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
	"trine/internal/journal/vfs"
)

// stall makes calls hang until resume is called or the test ends.
type stall struct {
	resume  func()
	resumed chan struct{}
	waiting atomic.Int32
}

// newStall must be called after the nodes were started, so that the stall ends before they are closed.
func newStall(t *testing.T) *stall {
	s := &stall{resumed: make(chan struct{})}
	s.resume = sync.OnceFunc(func() { close(s.resumed) })
	t.Cleanup(s.resume)
	return s
}

func (s *stall) wait() {
	s.waiting.Add(1)
	<-s.resumed
}

// decide makes the member's shard call react for each event, and wake regularly as for heartbeats.
func (m *member) decide(react func(e shard.Event, out *turn)) {
	m.script.mu.Lock()
	defer m.script.mu.Unlock()
	m.script.turn = func(now core.Now, in []shard.Event, out *turn) {
		out.WakeAt = (now.Mono/takeOverAfter + 1) * takeOverAfter
		for _, e := range in {
			react(e, out)
		}
	}
}

// hungLoads is a disk whose reads hang.
type hungLoads struct {
	store
	*stall
}

func (h hungLoads) Load(l core.Load) ([]core.Entry, error) {
	h.wait()
	return h.store.Load(l)
}

func TestClientReaderStuckOnTheDiskIsReplaced(t *testing.T) {
	for _, use := range []string{"write", "flush", "read"} {
		t.Run(use, func(t *testing.T) {
			for attempt := 0; !replacesReader(t, use); attempt++ { // the loop's own goroutine took the request first
				if attempt == 100 {
					t.Fatal("the reader never used the disk")
				}
			}
		})
	}
}

func replacesReader(t *testing.T, use string) bool {
	m := mustStart(t, setup{id: 1})
	hang, outcome := newStall(t), "flushed 1"
	if use == "read" {
		outcome = "loaded 1"
	}
	if use == "flush" {
		m.setStreak(t, observedFlushes)
	}
	m.disk.gate = func(core.Flush, []core.Write) error { hang.wait(); return nil }
	m.loads.load = hungLoads{m.disk, hang}.Load
	m.decide(func(e shard.Event, out *turn) {
		switch {
		case e.Kind != shard.Asked:
		case use == "read":
			out.Loads = append(out.Loads, core.Load{ID: 1, Stream: 1})
		case use == "flush":
			out.Writes = append(out.Writes, core.Write{ID: 1, Stream: 1, Road: core.FlushEach})
		default:
			out.Writes = append(out.Writes, core.Write{ID: 1, Stream: 1, Road: core.FlushLazy})
		}
	})
	tookOver, replaced := make(chan struct{}), make(chan bool, 1)
	go func() {
		m.Work().Begin()
		m.ask(&request.Resume{})
		replaced <- m.Work().End(func() { close(tookOver) })
	}()
	select {
	case <-replaced:
		return false
	case <-tookOver:
	case <-time.After(30 * time.Second):
		t.Fatal("the reader is still waiting for the disk")
	}
	if m.Work().Later(func() {}) {
		t.Error("an answer to another client was left to the stuck reader")
	}
	hang.resume()
	if !<-replaced {
		t.Error("the stuck reader was not told that it was replaced")
	}
	eventually(t, outcome, func() bool { return m.script.count(outcome) == 1 }, m)
	return true
}

func TestCallerThatCannotBeReplacedLeavesTheDiskAlone(t *testing.T) {
	m := mustStart(t, setup{id: 1})
	hang := newStall(t)
	m.disk.gate = func(core.Flush, []core.Write) error { hang.wait(); return nil }
	m.decide(func(e shard.Event, out *turn) {
		if e.Kind == shard.Asked {
			out.Writes = append(out.Writes, core.Write{ID: 1, Stream: 1, Road: core.FlushLazy})
		}
	})
	m.Work().Begin()
	m.ask(&request.Resume{})
	m.Work().End(nil)
	eventually(t, "the write begins", func() bool { return hang.waiting.Load() == 1 }, m)
}

func TestPeerIsHeardWhileItsMessageHangsOnTheDisk(t *testing.T) {
	for _, lane := range []core.Lane{core.LaneControl, core.LaneBulk} {
		a, b, _ := pairOf(t)
		hang := newStall(t)
		b.disk.gate = func(core.Flush, []core.Write) error { hang.wait(); return nil }
		b.decide(func(e shard.Event, out *turn) {
			if e.Kind == shard.Message {
				out.Writes = append(out.Writes, core.Write{ID: 1, Stream: 1, Road: core.FlushLazy})
			}
		})
		for sent := 1; sent <= 3; sent++ {
			a.run(func(out *turn) { out.Sends = append(out.Sends, shard.Send{To: 2, Lane: lane, Msg: &core.Held{}}) })
			eventually(t, "the message arrives", func() bool {
				return b.script.count("message 1 *core.Held") == sent && hang.waiting.Load() == 1
			}, a, b)
		}
		hang.resume()
		eventually(t, "all are written", func() bool { return b.script.count("flushed 1") == 3 }, b)
	}
}

// TestNodeAnswersWhileEveryCallToItsDiskHangs covers what status, metrics, handshakes and a stop need.
func TestNodeAnswersWhileEveryCallToItsDiskHangs(t *testing.T) {
	for _, flush := range []core.Flush{core.FlushEach, core.FlushLazy} {
		fs, n, write := alone(t, flush)
		if err := write(); err != nil {
			t.Fatal(err)
		}
		hang, written := newStall(t), make(chan error, 1)
		fs.Inject(vfs.Fault{Delay: hang.wait})
		go func() { written <- write() }()
		eventually(t, "the write and a probe hang", func() bool { n.monitor.Probe(); return hang.waiting.Load() >= 2 })
		answer(t, "status", func(done func(bool, error)) {
			go func() {
				n.Disk()
				n.Damage(core.CatalogStream)
				n.beginRun()
				n.Log().Figures(func([]core.Figures) { done(true, nil) })
			}()
		})
		if err := n.Turn(context.Background()); err != nil {
			t.Error(err)
		}
		hang.resume()
		if err := <-written; err != nil {
			t.Errorf("after the disk returned: %v", err)
		}
	}
}

// hungMarks is a disk that hangs when it is marked with a version.
type hungMarks struct {
	disk
	*stall
}

func (h hungMarks) Mark(int) error {
	h.wait()
	return nil
}

func TestNewClusterVersionIsAcceptedWhileTheDiskHangs(t *testing.T) {
	hang := newStall(t)
	n := &Node{disk: hungMarks{stall: hang}}
	for range 3 {
		if err := n.markVersion(core.ClusterVersion); err != nil || n.mark.Load() != core.ClusterVersion {
			t.Errorf("error %v; writes wait for version %d", err, n.mark.Load())
		}
	}
	if got := hang.waiting.Load(); got > 1 {
		t.Errorf("%d goroutines wait for the disk", got)
	}
}
