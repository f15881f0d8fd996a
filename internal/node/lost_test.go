package node

import (
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/journal"
	"trine/internal/journal/vfs"
)

// taker is a consumer whose messages are settled with their delivery.
type taker chan core.Offset

func (t taker) Lent(ls []core.Lend) {
	for i := range ls {
		t <- ls[i].Offset
	}
}

func (taker) Drained(core.ConsumerID, int64) {}

func (taker) Ended(core.ConsumerID, error) {}

// keptFiles returns the names of the log files that were kept, oldest first.
func keptFiles(fs *vfs.MemFS) []string {
	return slices.DeleteFunc(slices.Sorted(slices.Values(fs.Names())), func(name string) bool { return !strings.HasSuffix(name, ".kept") })
}

func TestAQueueDeliversWhatItsDiskDidNotLose(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const messages = 400
		fs := vfs.NewMemFS()
		cfg := Config{Node: 1, Dir: "d", FS: fs, Listen: "127.0.0.1:0", network: networkOf(t), Options: shard.Options{TailBytes: 20_000},
			Journal: journal.Options{LogBytes: 64 << 10, LogFiles: 1, SmallBytes: 4 << 10, ReserveBytes: 1}}
		n, err := Start(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		s := answer(t, "define", func(done func(*core.Stream, error)) {
			n.Streams().Define(core.Definition{Name: "t/queue", Policy: core.Single(core.FlushEach),
				Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}}, done)
		})
		for range messages {
			a := make(appended, 1)
			n.Log().Append([]core.Append{{Stream: s.ID, Ack: core.AckCommit, To: a,
				Records: []core.Record{{Stamp: -1, Value: make([]byte, 1000)}}}})
			if err := <-a; err != nil {
				t.Fatal(err)
			}
		}
		for waited := 0; len(keptFiles(fs)) < 3; waited++ {
			if waited == 10 {
				t.Fatalf("the cleaner has kept only %v", keptFiles(fs))
			}
			pass(time.Second)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		const size = 64 << 10
		f, err := fs.Open(keptFiles(fs)[1])
		if err != nil {
			t.Fatal(err)
		}
		if err := f.Truncate(size / 2); err != nil { // without its table, all of the file is lost
			t.Fatal(err)
		}
		if n, err = Start(t.Context(), cfg); err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		got := make(taker, messages)
		answer(t, "attach", func(done func(bool, error)) { // it has to learn of the queue first
			n.Queue().Attach(core.Attach{Stream: s.ID, Consumer: 1, Messages: -1, Bytes: 1 << 30, Settled: true}, got,
				func(err error) { done(true, err) })
		})
		count, last, gaps := 0, core.Offset(-1), 0
		for last != messages-1 {
			o := <-got
			if o <= last {
				t.Fatalf("message %d comes after %d", o, last)
			}
			if o != last+1 {
				gaps++
			}
			count, last = count+1, o
		}
		if lost := messages - count; gaps != 1 || lost < 40 || lost > size/1000+1 {
			t.Fatalf("%d messages are lost, in %d places, with %d bytes", lost, gaps, size)
		}
	})
}
