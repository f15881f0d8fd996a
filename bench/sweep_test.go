package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestSweepStartsEachPeerOnce(t *testing.T) {
	rs, _ := chooseSweepRows(nil)
	var got []string
	for _, group := range groupRows(rs) {
		got = append(got, group[0].peer)
	}
	if want := []string{"rabbitmq", "mosquitto", "kafka", "rocketmq"}; !slices.Equal(got, want) {
		t.Errorf("the sweep starts %v, want %v", got, want)
	}
}

func TestSweepRowsAreChosenByProtocolOrName(t *testing.T) {
	for arg, want := range map[string][]string{
		"kafka":      {"kafka-100B", "kafka-1KiB", "kafka-16KiB", "kafka-128KiB", "kafka-1MiB"},
		"amqp-16MiB": {"amqp-16MiB"}, "kafka-16MiB": nil,
	} {
		rs, err := chooseSweepRows([]string{arg})
		if got := rowNames(rs); !slices.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("%s: chose %v (%v), want %v", arg, got, err, want)
		}
	}
}

func TestSweepTableHasTheMeasuredSizes(t *testing.T) {
	r := report{Rows: []outcome{{Row: "stomp-4MiB", Done: true,
		Trine: []measured{{CPU: 2, Machine: 3, Rate: 400}}, Other: []measured{{CPU: 8, Machine: 10, Rate: 200}}}}}
	var out strings.Builder
	r.printSweep(&out)
	const want = "---|\n| `stomp` | RabbitMQ | 4 MiB | 2.00 µs | 8.00 µs | 0.25 | 0.30 | 400 | 200 | 2.0 |\n"
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("table does not end with %q:\n%s", want, &out)
	}
}

func TestRoundTripCountsWholeRoundsAndReportsFailures(t *testing.T) {
	var failure error
	closed := 0
	connect := func(_ context.Context, f *featureRun, _ []byte, burst int) (round, error) {
		f.cleanup(func() { closed++ })
		return inSteps(burst, func(context.Context, int) error { return failure }), nil
	}
	// Without a warm-up time and a span, each publisher runs one round at a time.
	l, err := roundTrip{publishers: 3, burst: 5, connect: connect}.load(t.Context(), &cluster{o: &options{}})
	if err != nil {
		t.Fatal(err)
	}
	before := l.done.Load()
	err = l.once(t.Context())
	if messages := l.done.Load() - before; messages != 15 || err != nil {
		t.Errorf("counted %d messages (%v), want 15", messages, err)
	}
	failure = errRejected
	err = l.once(t.Context())
	if !errors.Is(err, errRejected) {
		t.Errorf("got error %v, want %v", err, errRejected)
	}
	l.end()
	if closed != 3 {
		t.Errorf("closed %d publishers, want 3", closed)
	}
}
