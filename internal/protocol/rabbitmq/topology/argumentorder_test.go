package topology

import (
	"bytes"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/wire"
)

func TestReorderedArgumentsAreFoundWithoutASearch(t *testing.T) {
	v := NewView()
	v.StreamChanged(stream("q", 7), false)
	arguments := func(n int64) wire.Table { return wire.Table(nil).PutString("x-match", "all").PutInt("n", n) }
	d := BindingDoc{Source: "amq.headers", Destination: "q", ToQueue: true, Stream: 7}
	key := func(n int64) string { return BindingKey("/", d.Source, true, "q", "", arguments(n)) }
	for n := range int64(100) {
		d.Arguments = arguments(n)
		v.Documents([]core.Document{document(t, key(n), d, 100)})
	}
	d.Arguments = wire.Table(nil).PutInt("n", 5).PutString("x-match", "all")
	if got := v.ReorderedArguments("/", d); len(got) != 1 || !bytes.Equal(got[0], arguments(5)) {
		t.Errorf("got %d candidates, want only the binding with n=5", len(got))
	}
	v.Documents([]core.Document{{Key: key(5), Revision: 101}})
	if got, indexed := v.ReorderedArguments("/", d), len(v.vhosts["/"].byFingerprint); got != nil || indexed != 99 {
		t.Errorf("after the deletion, got %d candidates and %d indexed bindings, want 0 and 99", len(got), indexed)
	}
}
