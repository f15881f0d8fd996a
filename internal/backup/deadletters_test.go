package backup

import (
	"bytes"
	"errors"
	"log/slog"
	"testing"
	"time"

	"trine/internal/core"
)

func TestWaitingDeadLettersAreRestoredWithTheirProgress(t *testing.T) {
	const name = "amqp/q/%2F/orders"
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	// start returns a node on which one target stores each dead letter, and another one fails.
	start := func() (*Server, <-chan core.Forward) {
		n, attempts := startNode(t, t.TempDir()), make(chan core.Forward, 1000)
		t.Cleanup(func() { n.Close() })
		n.OnForward("amqp/", func(f core.Forward, done func(error)) {
			attempts <- f
			done(&core.ForwardError{Blocked: []core.StreamID{1}, Progress: "audit", Err: errors.New("full")})
		})
		return New(plainNode{n}, Options{Log: slog.New(slog.DiscardHandler)}), attempts
	}
	next := func(attempts <-chan core.Forward) core.Forward {
		t.Helper()
		select {
		case f := <-attempts:
			return f
		case <-time.After(30 * time.Second):
			t.Fatal("no dead letter was forwarded")
			return core.Forward{}
		}
	}

	from, attempts := start()
	st, err := await(t.Context(), func(done func(*core.Stream, error)) {
		from.c.Streams().Define(core.Definition{Name: name, Policy: core.Single(core.FlushEach), Queue: &core.QueueSettings{
			TTLMs: -1, DeliveryLimit: -1, LengthMax: 1, DropHead: true, ForwardTo: []byte("{}"), ForwardRetry: true}}, done)
	})
	must(err)
	from.c.Log().Append([]core.Append{{Stream: st.ID, Records: []core.Record{{Stamp: -1, Value: []byte("dead")}, {Stamp: -1}}}})
	for next(attempts).Progress == "" {
	}
	next(attempts) // by now, the progress is committed
	var file bytes.Buffer
	must(from.Write(t.Context(), Choice{}, &file))

	into, attempts := start()
	_, err = into.Restore(t.Context(), Wish{}, &file)
	must(err)
	if f := next(attempts); string(f.Record.Value) != "dead" || f.Why != core.ForwardOverLength || f.Progress != "audit" {
		t.Errorf("forwarded %q with the reason %d and the progress %q", f.Record.Value, f.Why, f.Progress)
	}
	info, err := await(t.Context(), func(done func(core.QueueInfo, error)) {
		into.c.Queue().Inspect(into.c.Streams().Lookup(name).ID, done)
	})
	if must(err); info.Ready != 1 || info.Forwarding != 1 {
		t.Errorf("got %+v, want one ready message and one dead letter", info)
	}
}
