package node

import (
	"errors"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

type appended chan error

func (a appended) Appended(_ uint64, _ core.Appended, err error) { a <- err }

// alone starts a node on a disk that can fail, with one stream of one copy. append gives the
// outcome of one record; the node's end, where there is none.
func alone(t *testing.T, flush core.Flush) (fs *vfs.FaultFS, n *Node, append func() error) {
	fs = vfs.NewFaultFS(vfs.NewMemFS())
	n, err := Start(t.Context(), Config{Node: 1, Dir: "d", FS: fs, Listen: "127.0.0.1:0", network: networkOf(t)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	s := answer(t, "define", func(done func(*core.Stream, error)) {
		n.Streams().Define(core.Definition{Name: "t/q", Policy: core.Single(flush)}, done)
	})
	return fs, n, func() error {
		a := make(appended, 1)
		n.Log().Append([]core.Append{{Stream: s.ID, Ack: core.AckCommit, To: a,
			Records: []core.Record{{Stamp: -1, Value: make([]byte, 100)}}}})
		select {
		case err := <-a:
			return err
		case <-n.Done():
			return errNodeEnded
		}
	}
}

var errNodeEnded = errors.New("the node ended")

func TestANodeEndsWithTheErrorOfAFailedFlush(t *testing.T) {
	for _, errno := range []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT, syscall.EIO, syscall.EROFS} {
		for _, idle := range []bool{false, true} {
			fs, n, append := alone(t, core.FlushEach)
			if err := append(); err != nil {
				t.Fatal(err)
			}
			fs.Inject(vfs.Fault{Op: vfs.OpSync, Name: "/wal/", Times: 1, Err: errno, Drop: true})
			if !idle { // else the last write's witness, or the cleaner, meets it
				append()
			}
			<-n.Done()
			if !errors.Is(n.Err(), errno) {
				t.Errorf("%v, idle %v: the node ends with %v", errno, idle, n.Err())
			}
		}
	}
}

func TestANodeEndsWhenTheFlushBehindAFullDiskFails(t *testing.T) {
	fs, n, append := alone(t, core.FlushLazy)
	if err := append(); err != nil {
		t.Fatal(err)
	}
	fs.Inject(vfs.Fault{Op: vfs.OpWrite, Name: "/seg/", Times: 1, Err: syscall.ENOSPC})
	fs.Inject(vfs.Fault{Op: vfs.OpSync, Name: "/seg/", Times: 1, Err: syscall.EIO, Drop: true})
	append()
	<-n.Done()
	if !errors.Is(n.Err(), syscall.EIO) {
		t.Fatalf("the node ends with %v", n.Err())
	}
}

func TestANodeEndsWhenItsDirectoryIsDeleted(t *testing.T) {
	simulate(t, func(t *testing.T) {
		fs, n, append := alone(t, core.FlushEach)
		if err := append(); err != nil {
			t.Fatal(err)
		}
		pass(0)
		for _, name := range fs.FS.(*vfs.MemFS).Names() {
			if err := fs.Remove(name); err != nil {
				t.Fatal(err)
			}
		}
		<-n.Done()
		if n.Err() == nil {
			t.Fatal("it does not say why")
		}
	})
}

func TestManyPartitionsShareFlushesAtAStop(t *testing.T) {
	fs, n, _ := alone(t, core.FlushLazy)
	const partitions = 300
	var written sync.WaitGroup
	for i := range partitions {
		written.Add(1)
		n.Streams().Define(core.Definition{Name: fmt.Sprint("t/", i), Policy: core.Single(core.FlushLazy)},
			func(s *core.Stream, err error) {
				if err != nil {
					t.Error(err)
					written.Done()
					return
				}
				a := make(appended, 1)
				go func() {
					defer written.Done()
					n.Log().Append([]core.Append{{Stream: s.ID, Ack: core.AckCommit, Origin: core.OriginClient, To: a,
						Records: []core.Record{{Stamp: -1, Value: []byte("x")}}}})
					<-a
				}()
			})
	}
	written.Wait()
	var mu sync.Mutex
	running, most, logs := 0, 0, 0
	fs.Inject(vfs.Fault{Kind: "log", Op: vfs.OpSync, Name: "/wal/", Delay: func() {
		mu.Lock()
		logs++
		mu.Unlock()
	}})
	fs.Inject(vfs.Fault{Kind: "slow", Op: vfs.OpSync, Name: "/seg/", Delay: func() {
		mu.Lock()
		running++
		most = max(most, running)
		mu.Unlock()
		time.Sleep(2 * time.Millisecond)
		mu.Lock()
		running--
		mu.Unlock()
	}})
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	if most < 2 || logs > partitions/10 {
		t.Fatalf("%d flushes at once, and %d of the log for %d partitions", most, logs, partitions)
	}
}
