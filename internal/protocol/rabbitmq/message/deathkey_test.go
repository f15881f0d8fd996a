package message

import (
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/wire"
)

func TestLongDeadLetterKeyKeepsMessageIntact(t *testing.T) {
	var slab Slab
	var in Incoming
	if err := in.Parse(encoding.AppendBinary(encoding.AppendDescriptor(nil, encoding.SectionData), "body")); err != nil {
		t.Fatal(err)
	}
	key := strings.Repeat("k", 300)
	for protocol, r := range map[string]core.Record{
		"0-9-1": slab.Record(0, nil, []byte("q"), wire.NoProperties, &wire.Fields{}, []byte("body")),
		"1.0":   slab.Record10(0, nil, []byte("q"), &in),
	} {
		m := Of(&r, "q")
		dead := Bury(0, &core.Forward{Record: r, Why: core.ForwardRejected}, &m, "q", &key).Record(&r, "dlx")
		var f wire.Fields
		m = Of(&dead, "dead")
		_, err := f.Read(m.Props)
		if err != nil || string(m.Key) != key[:wire.ShortMax] || string(m.Body) != "body" || len(deathsOf(f.Headers)) != 1 {
			t.Errorf("%s: dead letter has a key of %d bytes, body %q and headers %q (%v)", protocol, len(m.Key), m.Body, f.Headers, err)
		}
	}
}
