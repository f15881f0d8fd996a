package backup

import (
	"bufio"
	"bytes"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/node"
	"trine/tests/support/testtier"
)

type plainNode struct{ *node.Node }

func (n plainNode) Streams() front.Streams { return n.Node.Streams() }
func (n plainNode) Queue() front.Queue     { return n.Node.Queue() }
func (n plainNode) Cluster() front.Cluster { return n.Node.Cluster() }
func (n plainNode) Log() front.Log         { return n.Node.Log() }

// A restored message belongs to no transaction: nobody could end it.
func TestABackupHasWhatWasCommittedAndNothingElse(t *testing.T) {
	testtier.Slow(t)
	quiet := slog.New(slog.DiscardHandler)
	start := func() *node.Node {
		n := startNode(t, t.TempDir())
		t.Cleanup(func() { n.Close() })
		return n
	}
	from, to := start(), start()
	s, err := await(t.Context(), func(done func(*core.Stream, error)) {
		from.Streams().Define(core.Definition{Name: "kafka/t/0", Policy: core.Single(core.FlushEach)}, done)
	})
	if err != nil {
		t.Fatal(err)
	}
	append := func(data []byte) {
		o := &outcomes{left: 1, errs: make([]error, 1), done: make(chan struct{})}
		from.Log().Append([]core.Append{{Stream: s.ID, Here: true, Batch: data, To: o, Txn: &core.TxnAppend{Begin: true, Marker: -1}}})
		if <-o.done; o.errs[0] != nil {
			t.Fatal(o.errs[0])
		}
	}
	write := func(producer int64, value string) {
		var b record.Builder
		b.Reset(0, 0, 1)
		b.Add(&core.Record{Stamp: 1, Value: []byte(value)})
		data := b.Finish()
		record.SetProducer(data, producer, 0, 0, producer >= 0)
		append(data)
	}
	write(1, "aborted")
	write(2, "committed")
	append(record.NewMarker(record.Abort, 1, 0, 0, 1))
	write(-1, "plain")
	append(record.NewMarker(record.Commit, 2, 0, 0, 1))
	write(3, "committed late")
	write(-1, "behind it")
	write(4, "stays open")
	write(5, "aborted behind an open one")
	write(6, "committed behind an open one")
	append(record.NewMarker(record.Abort, 5, 0, 0, 1))
	append(record.NewMarker(record.Commit, 6, 0, 0, 1))
	write(-1, "last")
	late := time.AfterFunc(300*time.Millisecond, func() {
		from.Log().Append([]core.Append{{Stream: s.ID, Here: true, Batch: record.NewMarker(record.Commit, 3, 0, 0, 1)}})
	})
	defer late.Stop()

	var archive bytes.Buffer
	a, b := New(plainNode{from}, Options{Log: quiet}), New(plainNode{to}, Options{Log: quiet})
	defer a.Close()
	defer b.Close()
	a.transactionWait = 2 * time.Second
	if err := a.Write(t.Context(), Choice{}, &archive); err != nil {
		t.Fatal(err)
	}
	done, err := b.Restore(t.Context(), Wish{}, bufio.NewReader(&archive))
	if err != nil {
		t.Fatal(err)
	}
	if len(done.Lacks) > 0 {
		t.Errorf("it lacks %q", done.Lacks)
	}
	got := ""
	restored, err := b.read(t.Context(), to.Streams().Lookup("kafka/t/0").ID, 0, core.Read{Stable: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, batch := range restored.Batches {
		if err := record.Each(batch, 1<<20, func(o core.Offset, r *core.Record) bool {
			got += fmt.Sprintf("%s at %d, ", r.Value, o)
			return true
		}); err != nil {
			t.Fatal(err)
		}
	}
	if want := "committed at 1, plain at 3, committed late at 5, behind it at 6, " +
		"committed behind an open one at 9, last at 12, "; got != want {
		t.Errorf("restored are %s, not %s", got, want)
	}
}
