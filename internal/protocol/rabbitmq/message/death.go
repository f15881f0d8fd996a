package message

import (
	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/wire"
)

var deathReasons = map[core.ForwardReason]string{core.ForwardRejected: "rejected",
	core.ForwardExpired: "expired", core.ForwardOverLength: "maxlen",
	core.ForwardDeliveryLimit: "delivery_limit"}

// deathFieldsBytes is enough room for an element of x-death, or for the x-first-death and x-last-death headers,
// without the names of queues, exchanges and keys. It only saves allocations.
const deathFieldsBytes = 200

// Buried is a dead letter with what it says of its deaths.
type Buried struct {
	Key    []byte
	More   [][]byte // keys of CC and BCC
	Props  wire.Properties
	Fields wire.Fields // of Props
	deaths []death     // the latest first
	body   []byte

	message10 *interop.Message10 // replaces Props if the message was published with AMQP 1.0
}

// Record returns the record of the dead letter for the given exchange. The argument source is its previous record.
func (b *Buried) Record(source *core.Record, exchange string) core.Record {
	r := core.Record{Stamp: -1, Key: source.Key, Value: b.body, Priority: source.Priority,
		HasPriority: source.HasPriority}
	key := b.Key[:min(len(b.Key), wire.ShortMax)] // x-dead-letter-routing-key may be longer than a record can store
	if m := b.message10; m != nil {
		m.Exchange, m.Key = []byte(exchange), key
		r.Value, r.Priority, r.HasPriority = m.Value, m.Header.Priority, m.Header.HasPriority
		r.Headers = []core.Header{{Key: header, Value: m.AppendStored(make([]byte, 0, m.StoredSize()))}}
		return r
	}
	if b.Fields.Flags&wire.HasPriority != 0 { // the source queue may not have stored it
		r.Priority, r.HasPriority = b.Fields.Priority, true
	}
	r.Headers = Headers(Forwarded, []byte(exchange), key, b.Props)
	return r
}

// death is one element of x-death.
type death struct {
	queue, reason string
	table         wire.Table
}

// Cycles says whether a queue would get the message again although nobody rejected
// it since it was there.
func (b *Buried) Cycles(queue string) bool {
	for _, d := range b.deaths {
		if d.reason == "rejected" {
			return false
		}
		if d.queue == queue {
			return true
		}
	}
	return false
}

// Bury writes a message's death into its headers. key is the routing key that its queue
// says, nil: the message's own.
func Bury(now core.Stamp, fw *core.Forward, m *Message, queue string, key *string) *Buried {
	if Version(&fw.Record) == interop.Sectioned {
		if m10 := new(interop.Message10); m10.Read(storedHeader(&fw.Record), fw.Record.Value) {
			return bury10(now, fw, m10, queue, key)
		}
	}
	var f wire.Fields
	if _, err := f.Read(m.Props); err != nil {
		f = wire.Fields{}
	}
	b := &Buried{Key: m.Key, body: m.Body}
	more, _ := Copies(f.Headers)
	reason := deathReasons[fw.Why]
	if ours(&fw.Record) {
		b.deaths = deathsOf(f.Headers)
	}
	b.die(now, m, &f, queue, reason)
	if len(fw.Annotations) > 0 {
		f.Headers = withAnnotationHeaders(f.Headers, fw.Annotations)
	}

	headers := f.Headers.Without("x-death", "x-last-death-queue", "x-last-death-reason",
		"x-last-death-exchange")
	if key != nil {
		b.Key, more = []byte(*key), nil
		headers = headers.Without("CC", "BCC")
	}
	var all wire.Array
	for _, d := range b.deaths {
		all = all.PutTable(d.table)
	}
	added := len(all) + deathFieldsBytes + 2*(len(m.Exchange)+len(queue))
	headers = append(make(wire.Table, 0, len(headers)+added), headers...)
	headers = headers.PutArray("x-death", all)
	if _, ok := headers.Get("x-first-death-reason"); !ok || !ours(&fw.Record) {
		headers = headers.Without("x-first-death-reason", "x-first-death-queue", "x-first-death-exchange")
		headers = headers.PutString("x-first-death-exchange", string(m.Exchange)).
			PutString("x-first-death-queue", queue).PutString("x-first-death-reason", reason)
	}
	headers = headers.PutString("x-last-death-exchange", string(m.Exchange)).
		PutString("x-last-death-queue", queue).PutString("x-last-death-reason", reason)
	f.Headers = headers
	f.Flags = f.Flags&^wire.HasExpiration | wire.HasHeaders
	b.Props, b.Fields, b.More = f.Append(make([]byte, 0, len(m.Props)+added)), f, more
	return b
}

// ours says whether a record's x-death was written here.
func ours(r *core.Record) bool { return Version(r) == Forwarded }

func deathsOf(headers wire.Table) []death {
	v, _ := headers.Get("x-death")
	a, _ := v.Array()
	var ds []death
	for e, rest, ok := a.Next(); ok; e, rest, ok = rest.Next() {
		if t, ok := e.Table(); ok {
			ds = append(ds, death{t.Text("queue"), t.Text("reason"), t})
		}
	}
	return ds
}

// die puts the message's death in front: a new element, or the one of the same
// queue and reason, counted once more.
func (b *Buried) die(now core.Stamp, m *Message, f *wire.Fields, queue, reason string) {
	for i, d := range b.deaths {
		if d.queue != queue || d.reason != reason {
			continue
		}
		n := d.table.Int("count", 0)
		t := wire.Table(nil).PutInt("count", n+1)
		t = append(t, d.table.Without("count")...)
		b.deaths = append(append([]death{{queue, reason, t}}, b.deaths[:i]...), b.deaths[i+1:]...)
		return
	}
	var keys wire.Array
	keys = keys.PutString(string(m.Key))
	if v, ok := f.Headers.Get("CC"); ok {
		a, _ := v.Array()
		keys = append(keys, a...)
	}
	t := make(wire.Table, 0, deathFieldsBytes+len(queue)+len(m.Exchange)+len(keys))
	t = t.PutInt("count", 1).PutString("reason", reason).PutString("queue", queue).
		PutTime("time", int64(now/1000)).PutString("exchange", string(m.Exchange)).
		PutArray("routing-keys", keys)
	if f.Flags&wire.HasExpiration != 0 {
		t = t.PutString("original-expiration", string(f.Expiration))
	}
	b.deaths = append([]death{{queue, reason, t}}, b.deaths...)
}
