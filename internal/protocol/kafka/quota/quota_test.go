package quota

import (
	"encoding/json"
	"net/netip"
	"testing"

	"trine/internal/core"
)

func text(s string) *string { return &s }

func book(t *testing.T, ds ...document) *Book {
	t.Helper()
	b := &Book{}
	for _, d := range ds {
		d.V = documentVersion
		value, err := json.Marshal(d)
		if err != nil {
			t.Fatal(err)
		}
		if errs := b.Documents([]core.Document{{Key: Prefix + keyOf(d.Entity), Value: value}}); errs != nil {
			t.Fatal(errs)
		}
	}
	return b
}

func of(rate float64, entity ...part) document {
	return document{Entity: entity, Values: map[string]float64{string(Produced): rate}}
}

// TestTheMostParticularQuotaHolds in the order that Kafka's documentation gives.
func TestTheMostParticularQuotaHolds(t *testing.T) {
	order := []document{
		of(1, part{clientType, text("c")}, part{userType, text("u")}),
		of(2, part{clientType, nil}, part{userType, text("u")}),
		of(3, part{userType, text("u")}),
		of(4, part{clientType, text("c")}, part{userType, nil}),
		of(5, part{clientType, nil}, part{userType, nil}),
		of(6, part{userType, nil}),
		of(7, part{clientType, text("c")}),
		of(8, part{clientType, nil}),
	}
	for i := range order {
		b := book(t, order[i:]...)
		if got, _, ok := b.limit(Produced, "u", "c"); !ok || got != float64(i+1) {
			t.Errorf("from the %dth on: %v", i+1, got)
		}
		if _, _, ok := b.limit(Fetched, "u", "c"); ok {
			t.Error("a quota of one kind holds for another")
		}
	}
}

// TestARateComesBackToItsQuota: whoever waits as long as it is told uses as much as it may,
// and what lies ten seconds back counts no more.
func TestARateComesBackToItsQuota(t *testing.T) {
	b := book(t, of(1000, part{userType, nil}))
	now, sent := 100*core.Second, 0.0
	for end := now + 1000*core.Second; now < end; sent += 5000 {
		now += core.Millisecond + b.Use(now, Produced, "u", "c", 5000)
	}
	if rate := sent / 1000; rate < 950 || rate > 1100 {
		t.Errorf("%v a second, and 1000 are allowed", rate)
	}
	if wait := b.Use(now, Produced, "other", "c", 5000); wait != 0 {
		t.Errorf("another user waits %v", wait)
	}
	if wait := b.Use(now+12*core.Second, Produced, "u", "c", 9000); wait != 0 {
		t.Errorf("after a rest it waits %v", wait)
	}
}

func TestPartitionsAreMadeAtTheirRate(t *testing.T) {
	b := book(t, document{Entity: []part{{userType, nil}}, Values: map[string]float64{string(Mutated): 2}})
	now := 100 * core.Second
	for _, step := range []struct {
		after      core.Time
		partitions int
		strict     bool
		refused    bool
		wait       core.Time
	}{
		{0, 20, true, false, 0}, // of the 22 that may be made at once
		{0, 10, true, false, 0}, // one request may go beyond
		{0, 1, true, true, 4 * core.Second},
		{3 * core.Second, 1, true, true, core.Second},
		{core.Second, 1, true, false, 0},
		{0, 1, false, false, core.Second}, // who cannot be refused waits after
		{2 * core.Second, 1, false, false, 0},
		{1000 * core.Second, 22, true, false, 0},
		{0, 1, true, false, 0},
		{0, 1, true, true, core.Second / 2},
	} {
		now += step.after
		refused, wait := b.Mutate(now, "u", "c", step.partitions, step.strict)
		if refused != step.refused || wait != step.wait {
			t.Errorf("%+v: refused %v, waits %d ms", step, refused, wait/core.Millisecond)
		}
	}
}

func TestConnectionsComeAtTheRateOfTheirAddress(t *testing.T) {
	b := book(t, document{Entity: []part{{ipType, text("10.0.0.1")}}, Values: map[string]float64{string(Created): 2}},
		document{Entity: []part{{ipType, nil}}, Values: map[string]float64{string(Created): 100}})
	now, welcome := 100*core.Second, 0
	for range 1000 {
		now += 100 * core.Millisecond
		switch wait := b.Connect(now, netip.MustParseAddr("::ffff:10.0.0.1")); {
		case wait == 0:
			welcome++
		case wait > core.Second:
			t.Fatalf("it is left waiting for %d ms", wait/core.Millisecond)
		}
		if b.Connect(now, netip.MustParseAddr("10.0.0.2")) != 0 {
			t.Fatal("another address has the default")
		}
	}
	if welcome < 190 || welcome > 230 {
		t.Errorf("%d connections in 100 s, and 2 a second are allowed", welcome)
	}
}

func TestUnusedMetersExpireAfterAnHour(t *testing.T) {
	var b Book
	for i, want := range []int{1, 2, 3, 3, 3} {
		now := core.Time(i) * 25 * core.Minute
		b.meter(now, account{client: "abcde"[:i]}).use(now, 1, 100)
		if len(b.meters) != want {
			t.Errorf("after client %d: got %d meters, want %d", i, len(b.meters), want)
		}
	}
}
