package txn

import (
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
)

// openTransaction returns a coordinator at which producer 269 has begun a transaction, and the request to abort it.
func openTransaction(t *testing.T, version int16) (*bench, *Abort) {
	b := newBench(Config{})
	b.play(t, []step{{&Init{TimeoutMs: 60_000, Producer: -1}, "269/0"}, {add(269, 0, version, 1), "0"}})
	return b, &Abort{Started: b.c.describe("x").Started}
}

// code completes a request with all its writes and markers, and returns its error code.
func (b *bench) code(request any) int16 {
	id := b.ask("x", request)
	b.calm()
	return b.answers[id].(Answer).Code
}

func TestAbortFencesTheProducer(t *testing.T) {
	for _, version := range []int16{0, 2} {
		b, abort := openTransaction(t, version)
		id := b.ask("x", abort)
		if _, early := b.answers[id]; early {
			t.Fatal("the abort was confirmed before it was written")
		}
		b.write()
		b.load(Config{}) // the next coordinator completes it
		if markers := b.asks[0].What.(Markers); markers.Commit || markers.Epoch != 1 {
			t.Errorf("version %d: got markers %+v, want an abort with epoch 1", version, markers)
		}
		b.calm()
		if b.code(end(269, 0, version, true)) == errcode.None || b.code(add(269, 0, version, 2)) == errcode.None {
			t.Errorf("version %d: the producer continued after the abort", version)
		}
	}
}

func TestAbortNeverOverridesACommit(t *testing.T) {
	for _, written := range []bool{false, true} {
		b, abort := openTransaction(t, 0)
		b.ask("x", end(269, 0, 0, true))
		if written {
			b.write()
		}
		if code := b.code(abort); code != errcode.InvalidTxnState || b.c.describe("x").State != CompleteCommit {
			t.Errorf("commit written: %v: got code %d and %+v", written, code, b.c.describe("x"))
		}
	}
}

func TestAbortSparesTheNextTransaction(t *testing.T) {
	b, abort := openTransaction(t, 0)
	b.code(end(269, 0, 0, true))
	b.pass(core.Millisecond)
	b.code(add(269, 0, 0, 1))
	if code := b.code(abort); code != errcode.InvalidTxnState || b.c.describe("x").State != Ongoing {
		t.Errorf("got code %d and %+v", code, b.c.describe("x"))
	}
	if code := newBench(Config{}).code(abort); code != errcode.InvalidTxnState {
		t.Errorf("unknown ID: got code %d", code)
	}
}
