package queue

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
)

// reporter is a *testing.T or a *rapid.T.
type reporter interface {
	Helper()
	Fatalf(format string, args ...any)
}

// equal fails the test unless two values print the same, so want can also be the expected text.
func equal(t reporter, what string, got, want any) {
	if g, w := fmt.Sprint(got), fmt.Sprint(want); g != w {
		t.Helper()
		t.Fatalf("%s: got %.1000s, want %.1000s", what, g, w)
	}
}

func between(from, to core.Offset) core.OffsetRange { return core.OffsetRange{From: from, To: to} }

// expand returns the offsets in a text such as "3 5-7".
func expand(text string) (all []core.Offset) {
	for _, r := range offsets(text) {
		for o := r.From; o <= r.To; o++ {
			all = append(all, o)
		}
	}
	return all
}

// joined converts offsets to ranges, without sorting them.
func joined(all []core.Offset) (rs []core.OffsetRange) {
	for _, o := range all {
		if n := len(rs); n > 0 && rs[n-1].To+1 == o {
			rs[n-1].To = o
		} else {
			rs = append(rs, between(o, o))
		}
	}
	return rs
}

// withDefaults disables the TTL and the delivery limit, unless they are set.
func withDefaults(s core.QueueSettings) core.QueueSettings {
	s.TTLMs, s.DeliveryLimit = cmp.Or(s.TTLMs, -1), cmp.Or(s.DeliveryLimit, -1)
	return s
}

func entryOf(f *facts) *core.Entry { return &core.Entry{Kind: core.EntryQueue, Data: f.encode(nil)} }

// batchOf returns a batch of records. A record without a value gets one byte.
func batchOf(base core.Offset, stamp core.Stamp, records ...core.Record) *core.Entry {
	var b record.Builder
	b.Reset(0, 0, stamp)
	b.For(&quorumSettings)
	for _, r := range records {
		if r.Stamp = -1; r.Value == nil {
			r.Value = []byte{0}
		}
		b.Add(&r)
	}
	data := b.Finish()
	record.SetBase(data, base, 1)
	return &core.Entry{Kind: core.EntryBatch, Base: base, Count: int32(len(records)), Data: data}
}

// driver runs a leader, and audits it after each turn while it is small. Consumer n is on node n, whose incarnation is
// also n. The methods that take a number of milliseconds first call advance.
type driver struct {
	*Queue
	t    *testing.T
	now  core.Now
	seqs map[int]int64

	out      Effects  // of the last turn
	seen     Effects  // of all turns of the last advance
	proposed [][]byte // not committed yet

	largestEntry, dropped, failOvers int
	activations                      []string
}

// newDriver returns a leader with messages of one byte. Its wall clock shows 1000.
func newDriver(t *testing.T, set core.QueueSettings, messages int) *driver {
	d := &driver{Queue: New(set), t: t, now: core.Now{Mono: core.Second, Wall: 1000}, seqs: map[int]int64{}}
	if d.Lead(d.now); messages > 0 {
		d.add(messages)
	}
	return d
}

func (d *driver) apply(e *core.Entry) {
	if err := d.Apply(e); err != nil {
		d.t.Fatal(err)
	}
}

func (d *driver) add(n int) { d.publish(make([]core.Record, n)...) }

func (d *driver) publish(records ...core.Record) { d.apply(batchOf(d.Next(), d.now.Wall, records...)) }

// addSized adds n messages that have a total size, without allocating their values.
func (d *driver) addSized(n core.Offset, bytes int64) {
	d.extend(extended{between(d.Next(), d.Next()+n-1), bytes, d.now.Wall})
}

func (d *driver) change(edit func(*core.QueueSettings)) {
	set := d.set
	edit(&set)
	d.Set(set)
}

// failOver replaces the leader with one that starts from its checkpoint. by may be nil.
func (d *driver) failOver(by *Succession) {
	d.failOvers++ // alternates between the formats
	q, err := Decode(d.checkpoint(d.failOvers%2 == 1), d.set)
	if err != nil {
		d.t.Fatal(err)
	}
	if d.Queue, d.proposed = q, nil; by != nil {
		d.Succeeds(by)
	}
	for n := range d.seqs {
		d.seqs[n] = d.SettledThrough(core.SessionOf(core.Incarnation(n)))
	}
	d.Lead(d.now)
}

func consumerOn(n int) core.Consumer { return core.Consumer{Incarnation: core.Incarnation(n), ID: 1} }

// attach attaches consumer n, which claims to have the messages in held.
func (d *driver) attach(n int, a core.Attach, held ...core.OffsetRange) {
	d.t.Helper()
	equal(d.t, "result of Attach", d.Attach(consumerOn(n), core.NodeID(n), &a, held), core.OK)
}

func (d *driver) consume(n int, credit int32) {
	d.t.Helper()
	d.attach(n, core.Attach{Messages: credit})
}

func (d *driver) credit(n int, c core.Credit) { d.Credit(consumerOn(n), &c) }

func (d *driver) settle(n int, vs ...core.Verdict) {
	d.seqs[n]++
	d.Settle(core.SessionOf(core.Incarnation(n)), d.seqs[n], core.Incarnation(n), []core.Settle{{Consumer: 1, Verdicts: vs}})
}

// answer settles the messages in a text such as "3 5-7".
func (d *driver) answer(n int, outcome core.Outcome, messages string) {
	var vs []core.Verdict
	for _, r := range offsets(messages) {
		vs = append(vs, core.Verdict{From: r.From, To: r.To, Outcome: outcome})
	}
	d.settle(n, vs...)
}

// retryAt returns a message with the time of its next delivery.
func (d *driver) retryAt(n int, o core.Offset, at core.Stamp) {
	d.settle(n, core.Verdict{From: o, To: o, Outcome: core.Return, Modify: &core.Modification{NotBefore: at}})
}

// pass lets time pass without a turn. A negative wall clock is unknown, and stays so.
func (d *driver) pass(ms int64) {
	if d.now.Mono += core.Time(ms) * core.Millisecond; d.now.Wall >= 0 {
		d.now.Wall += core.Stamp(ms)
	}
}

// turn takes one turn, and does not commit its proposal.
func (d *driver) turn() *Effects {
	d.t.Helper()
	out, seen := &d.out, &d.seen
	if d.Turn(d.now, out); out.Propose != nil {
		d.proposed, d.largestEntry = append(d.proposed, out.Propose), max(d.largestEntry, len(out.Propose))
	}
	seen.Lends, seen.Forwards = append(seen.Lends, out.Lends...), append(seen.Forwards, out.Forwards...)
	seen.Drained, seen.Ended = append(seen.Drained, out.Drained...), append(seen.Ended, out.Ended...)
	seen.Used, seen.Unused, seen.Idle = seen.Used || out.Used, seen.Unused || out.Unused, seen.Idle || out.Idle
	d.dropped += out.DroppedAnnotations
	for _, a := range out.Activations {
		d.activations = append(d.activations, fmt.Sprint(a.Consumer.Incarnation, a.Active))
	}
	if d.state.live.n < 100 {
		audit(d.t, d.Queue)
	}
	return out
}

func (d *driver) commit() {
	for _, data := range d.proposed {
		d.apply(&core.Entry{Kind: core.EntryQueue, Data: data})
	}
	d.proposed = nil
}

// lose reports that the last proposal was not appended.
func (d *driver) lose() {
	d.proposed = d.proposed[:len(d.proposed)-1]
	d.Lost()
}

// advance lets time pass, takes turns and commits their proposals until there are none, and returns the deliveries.
func (d *driver) advance(ms int64) []Lending {
	d.t.Helper()
	d.pass(ms)
	d.seen = Effects{}
	for range 1000 {
		if d.commit(); d.turn().Propose == nil {
			return d.seen.Lends
		}
	}
	d.t.Fatal("the queue does not stop proposing entries")
	return nil
}

func (d *driver) want(ms int64, deliveries int) []Lending {
	d.t.Helper()
	lends := d.advance(ms)
	equal(d.t, "number of deliveries", len(lends), deliveries)
	return lends
}

// delivers expects the delivery of the messages in a text such as "5 0-2" or "none", in that order.
func (d *driver) delivers(ms int64, want string) []Lending {
	d.t.Helper()
	var got []core.Offset
	for _, l := range d.advance(ms) {
		got = append(got, l.Offset)
	}
	equal(d.t, "delivered messages", text(joined(got)), want)
	return d.seen.Lends
}

// deliversTo expects one delivery to each of the consumers, in that order.
func (d *driver) deliversTo(consumers ...core.NodeID) {
	d.t.Helper()
	var got []core.NodeID
	for _, l := range d.advance(0) {
		got = append(got, l.Node)
	}
	equal(d.t, "receiving consumers", got, consumers)
}

// counts describes the counters that are not 0, as in "ready 2, expired 1".
func (d *driver) counts() string {
	var parts []string
	add := func(name string, n int64) {
		if n != 0 {
			parts = append(parts, fmt.Sprint(name, " ", n))
		}
	}
	info := d.Inspect()
	add("ready", info.Ready)
	add("unacked", info.Lent)
	add("delayed", info.Delayed)
	add("forwarding", info.Forwarding)
	for f := Accepted; f < fates; f++ {
		add(fateTexts[f], d.Gone(f))
	}
	return strings.Join(parts, ", ")
}

func (d *driver) has(ms int64, counts string) {
	d.t.Helper()
	d.advance(ms)
	equal(d.t, "messages", d.counts(), counts)
}

const never = -1

// wakesIn expects the last turn to have asked for the next one after so many milliseconds, or never.
func (d *driver) wakesIn(ms int64) {
	d.t.Helper()
	got := float64(never)
	if d.out.WakeAt != 0 {
		got = float64(d.out.WakeAt-d.now.Mono) / float64(core.Millisecond)
	}
	equal(d.t, "milliseconds until the next turn", got, float64(ms))
}
