package txn

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/statemachine"
)

func drawStatus(r *rand.Rand) status {
	s := status{state: State(r.IntN(6)), producer: r.Int64(), epoch: int16(r.IntN(32768)), last: int16(r.IntN(3) - 1),
		previous: r.Int64N(3) - 1, next: r.Int64N(3) - 1, nextEpoch: int16(r.IntN(3) - 1), version: int16(r.IntN(3)),
		timeoutMs: r.Int32(), updated: core.Stamp(r.Int64()), started: core.Stamp(r.Int64N(3) - 1)}
	if s.state != Empty {
		for range r.IntN(5) {
			s.partitions = append(s.partitions, Partition{string(rune('a' + r.IntN(3))), int32(r.IntN(4))})
		}
		s.partitions = sorted(s.partitions)
	}
	return s
}

func TestRecordsAreReadAsTheyWereWritten(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 1000 {
		s, got := drawStatus(r), status{}
		if err := got.read(s.append(nil)); err != nil || !reflect.DeepEqual(got, s) && len(s.partitions) > 0 {
			t.Fatalf("%+v: %+v, %v", s, got, err)
		}
	}
}

// TestRecordsAreThoseOfKafka compares with what the schema of TransactionLogValue makes of it.
func TestRecordsAreThoseOfKafka(t *testing.T) {
	s := status{state: Ongoing, producer: 4000, epoch: 3, last: -1, previous: -1, next: -1, nextEpoch: -1, version: 2,
		timeoutMs: 60_000, partitions: []Partition{{"t", 0}, {"t", 2}}, updated: 7, started: 5}
	want := []byte("\x00\x01\x00\x00\x00\x00\x00\x00\x0f\xa0\x00\x03\x00\x00\xea\x60\x01\x02\x02t\x03\x00\x00\x00\x00" +
		"\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00\x00\x00\x07\x00\x00\x00\x00\x00\x00\x00\x05\x01\x02\x02\x00\x02")
	if got := s.append(nil); !bytes.Equal(got, want) {
		t.Errorf("%x\n%x", got, want)
	}
	if key, want := keyOf("my-id"), (&kmsg.TxnMetadataKey{TransactionalID: "my-id"}).AppendTo(nil); !bytes.Equal(key, want) {
		t.Errorf("key %x, should be %x", key, want)
	}
}

func TestRecordsOfVersion0AreRead(t *testing.T) {
	v := kmsg.NewTxnMetadataValue()
	v.ProducerID, v.ProducerEpoch, v.TimeoutMillis, v.State = 9, 4, 1000, kmsg.TransactionStatePrepareCommit
	v.LastUpdateTimestamp, v.StartTimestamp = 8, 6
	v.Topics = []kmsg.TxnMetadataValueTopic{{Topic: "u", Partitions: []int32{3, 1}}, {Topic: "t", Partitions: []int32{0}}}
	want := status{state: PrepareCommit, producer: 9, epoch: 4, last: -1, previous: -1, next: -1, nextEpoch: -1,
		timeoutMs: 1000, updated: 8, started: 6, partitions: []Partition{{"t", 0}, {"u", 1}, {"u", 3}}}
	var got status
	if err := got.read(v.AppendTo(nil)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestIdsThatNoRecordCanHaveAreRefused(t *testing.T) {
	for id, want := range map[string]string{"": "42", strings.Repeat("x", idMax+1): "42", strings.Repeat("x", idMax): "269/0"} {
		b := newBench(Config{})
		asked := b.ask(id, begin())
		if b.write(); text(b.answers[asked]) != want {
			t.Errorf("an id of %d bytes: %v", len(id), b.answers[asked])
		}
		if b.load(Config{}); (b.c.status(id) == nil) != (want == "42") {
			t.Errorf("an id of %d bytes is there after a load: %v", len(id), b.c.status(id) != nil)
		}
	}
}

func FuzzRecord(f *testing.F) {
	r := rand.New(rand.NewPCG(2, 2))
	for range 10 {
		s := drawStatus(r)
		f.Add(s.append(nil))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var s, again status
		if s.read(b) != nil {
			return
		}
		if s.state == Empty {
			s.partitions = nil
		}
		if err := again.read(s.append(nil)); err != nil || len(again.partitions) != len(s.partitions) {
			t.Errorf("%+v: %+v, %v", s, again, err)
		}
	})
}

// TestTheNextTransactionWaitsForTheLast checks that partitions join once the markers are there, or hear after a
// time that they are not.
func TestTheNextTransactionWaitsForTheLast(t *testing.T) {
	b := newBench(Config{})
	b.play(t, []step{{begin(), "269/0"}, {add(269, 0, 2, 1), "0"}, {end(269, 0, 2, true), "269/1"}, {written, ""}})
	first, second := b.ask("x", add(269, 1, 2, 1)), b.ask("x", add(269, 1, 2, 2))
	old := b.ask("x", add(269, 0, 2, 1))
	if b.write(); b.answers[first] != nil || b.answers[second] != nil || text(b.answers[old]) != "90" {
		t.Fatalf("answered: %v, %v, %v", b.answers[first], b.answers[second], b.answers[old])
	}
	before := len(b.log)
	if b.calm(); text(b.answers[first]) != "0" || text(b.answers[second]) != "0" || len(b.log) != before+2 {
		t.Fatalf("answers %v, %v, and %d records", b.answers[first], b.answers[second], len(b.log)-before)
	}
	if d := b.c.describe("x"); d.State != Ongoing || len(d.Partitions) != 2 {
		t.Errorf("%+v", d)
	}
	b.ask("x", end(269, 1, 2, true))
	b.write()
	late := b.ask("x", add(269, 2, 2, 1))
	if b.pass(joinWait + core.Millisecond); text(b.answers[late]) != "51" {
		t.Errorf("after %v: %v", joinWait, b.answers[late])
	}
}

// TestMarkersAreSentUntilTheyAreThere gives partitions every code that they can have.
func TestMarkersAreSentUntilTheyAreThere(t *testing.T) {
	for code, again := range map[int16]bool{0: false, 3: false, 47: false, 52: false, 6: true, 7: true, 14: true, 15: true,
		16: true, 19: true, 20: true, 56: true, -1: true} {
		b := newBench(Config{})
		b.play(t, []step{{begin(), "269/0"}, {add(269, 0, 2, 1, 2), "0"}, {end(269, 0, 2, true), "269/1"}, {written, ""}})
		b.answer([]Marked{{Code: 0}, {Code: code}})
		b.pass(core.Second)
		b.write()
		if d := b.c.describe("x"); d.State.prepared() != again {
			t.Errorf("code %d: %+v", code, d)
		}
		if again != (len(b.asks) == 1) || again && !reflect.DeepEqual(b.asks[0].What.(Markers).Partitions, []Partition{{"t", 2}}) {
			t.Errorf("code %d: questions %+v", code, b.asks)
		}
	}
}

func TestToolsSeeWhatIsThere(t *testing.T) {
	b := newBench(Config{})
	for i, id := range []string{"c", "a", "b"} {
		b.ask(id, begin())
		b.write()
		if i > 0 {
			b.ask(id, add(269+int64(i), 0, 2, 1))
			b.write()
		}
		b.pass(core.Second)
	}
	for _, c := range []struct {
		q    List
		want string
	}{
		{List{OverMs: -1}, "abc"}, {List{OverMs: -1, Producers: []int64{269, 271}}, "bc"},
		{List{OverMs: -1, States: []State{Ongoing}}, "ab"}, {List{OverMs: -1, States: []State{}}, ""},
		{List{OverMs: 1500, States: []State{Ongoing}}, "a"},
		{List{OverMs: -1, Fits: func(id string) bool { return id != "b" }}, "ac"},
	} {
		got := ""
		for _, d := range b.answers[b.ask("", &c.q)].([]Description) {
			got += d.ID
		}
		if got != c.want {
			t.Errorf("%+v: %q", c.q, got)
		}
	}
	if d := b.answers[b.ask("a", &Describe{})].(Description); d.Producer != 270 || d.State.String() != "Ongoing" || d.TimeoutMs != 60_000 {
		t.Errorf("%+v", d)
	}
	if d := b.answers[b.ask("z", &Describe{})].(Description); d.ID != "" {
		t.Errorf("%+v", d)
	}
	if e := About("a", &Describe{}); !e.Early || !reflect.DeepEqual(e, statemachine.Event{Key: "a", What: e.What, Early: true}) {
		t.Errorf("%+v", e)
	}
}
