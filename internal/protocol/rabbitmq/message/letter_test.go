package message

import (
	"bytes"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/wire"
)

func TestARecordGivesBackWhatItWasMadeOf(t *testing.T) {
	long := []byte(strings.Repeat("k", wire.ShortMax))
	f := wire.Fields{Flags: wire.HasPriority | wire.HasExpiration | wire.HasHeaders, Priority: 7,
		Expiration: []byte("1500"), Headers: wire.Table(nil).PutString("BCC", "x").PutString("a", "b")}
	props := f.Append(nil)
	for _, key := range [][]byte{nil, []byte("key"), long[:253], long[:254], long} {
		r := (&Slab{}).Record(1000, key, key, props, &f, []byte("body"))
		m := Of(&r, "q")
		if !bytes.Equal(m.Exchange, key) || !bytes.Equal(m.Key, key) || !bytes.Equal(m.Props, props) ||
			string(m.Body) != "body" || r.Priority != 7 || r.Expires != 2500 || Version(&r) != Plain {
			t.Errorf("%d bytes: %+v", len(key), m)
		}
	}
	var got wire.Fields
	if _, err := got.Read(WithoutBCC(props, &f)); err != nil || len(got.Headers) == 0 {
		t.Fatal(err)
	}
	if _, there := got.Headers.Get("BCC"); there {
		t.Error("BCC is left")
	}
}

func FuzzOf(f *testing.F) {
	f.Add([]byte{1, 1, 'x', 1, 'k', 0, 0})
	f.Add([]byte{2, 255, 0})
	f.Add([]byte("\x03\x01x\x01k\x07\x00\x01\x00\x0c\x00\x53\x72\xc1\x07\x02\xa3\x03x-a\x40\x00\x00\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := core.Record{Value: []byte{}, Headers: []core.Header{{Key: header, Value: b}}}
		var e Encoder
		e.Load(&r, "q")
		e.Append(nil, &Delivery{})
		if m := Of(&r, "q"); Version(&r) <= Forwarded && len(m.Exchange)+len(m.Key)+len(m.Props) > len(b)+20 {
			t.Fatal("more came out than went in")
		}
	})
}

func TestADeathIsCountedAndPutFirst(t *testing.T) {
	f := wire.Fields{Flags: wire.HasExpiration, Expiration: []byte("5")}
	r := (&Slab{}).Record(0, []byte("x"), []byte("k"), f.Append(nil), &f, nil)
	for i, queue := range []string{"a", "b", "a"} {
		m := Of(&r, queue)
		b := Bury(core.Stamp(1000*(i+1)), &core.Forward{Record: r, Why: core.ForwardExpired}, &m, queue, nil)
		if i == 2 && (!b.Cycles("a") || !b.Cycles("b") || b.Cycles("c")) {
			t.Error("it does not see where it would come round to")
		}
		r = core.Record{Headers: Headers(Forwarded, m.Exchange, b.Key, b.Props)}
	}
	var got wire.Fields
	if _, err := got.Read(Of(&r, "").Props); err != nil || got.Flags&wire.HasExpiration != 0 {
		t.Fatal("expiration is left", err)
	}
	deaths := deathsOf(got.Headers)
	if len(deaths) != 2 || deaths[0].queue != "a" || deaths[0].table.Int("count", 0) != 2 ||
		deaths[0].table.Text("original-expiration") != "5" || deaths[1].table.Int("count", 0) != 1 ||
		got.Headers.Text("x-first-death-queue") != "a" || got.Headers.Text("x-last-death-queue") != "a" {
		t.Errorf("%v", deaths)
	}
}
