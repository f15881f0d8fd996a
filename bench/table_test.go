package main

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestTableComparesWithThePeersBetterRun(t *testing.T) {
	r := report{Rows: []outcome{
		{Row: "kafka-batch-1", Trine: []measured{{CPU: 1, Machine: 2, Rate: 2e5}, {CPU: 3, Machine: 4, Rate: 4e5}},
			Other: []measured{{CPU: 8, Machine: 12, Rate: 1.2e5}, {CPU: 4, Machine: 10, Rate: 1e5}}},
		{Row: "amqp-paced-3", Measure: "p99", Trine: []measured{{P99: 9.996, Others: 0.5}}, Other: []measured{{P99: 1250}}},
		{Row: "stream-replay-1", Trine: []measured{{CPU: 0.17}}, Error: "start peer"},
	}}
	var out strings.Builder
	r.printTable(&out)
	for _, want := range []string{
		"| Kafka 4.1.0 | Produce, 16 KiB batches | CPU time | 2.00 µs | 4.00 µs | 0.50 | 0.30 | 300,000 | 120,000 | 2.5 |",
		"| p99 latency | 10.0 ms | 1,250 ms | (0.0080) |",
		"| 0.170 µs | - | - |",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("table does not contain %q:\n%s", want, &out)
		}
	}
}

func TestResultsSurviveAFailedRowAndAnInterruption(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	fake := func(name string, run func() error) *row {
		return &row{name: name, run: func(context.Context, *options, *row) (outcome, error) { return outcome{}, run() }}
	}
	o := &options{json: filepath.Join(t.TempDir(), "results.json")}
	newReport(o).measure(ctx, o, []*row{
		fake("fails", func() error { return errors.New("no peer") }),
		fake("passes", func() error { return nil }),
		fake("interrupted", func() error { interrupt(); return nil }),
	})
	saved, err := loadReport(o)
	if err != nil {
		t.Fatal(err)
	}
	if rs := saved.Rows; len(rs) != 2 || rs[0].Error != "no peer" || rs[1].Error != "" || !rs[1].Done {
		t.Errorf("saved %+v, want a failed row and a complete one", rs)
	}
}

func TestTableShowsTheMedianOfTheCompleteComparisons(t *testing.T) {
	var r report
	for round, cpu := range [][2]float64{{9, 10}, {1, 10}, {30, 100}, {8, 10}, {4, 8}, {1, 100}, {2, 100}} {
		r.put(outcome{Row: "kafka-batch-1", Round: round, Done: true,
			Trine: []measured{{CPU: cpu[0]}}, Other: []measured{{CPU: cpu[1]}}}, "")
	}
	r.Rows[5].Done, r.Rows[6].Error = false, "no peer"
	var out strings.Builder
	r.printTable(&out)
	for _, want := range []string{"| 4.00 µs | 8.00 µs | 0.50 |", "the median of 5 comparisons"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("table does not contain %q:\n%s", want, &out)
		}
	}
}

func TestResumeMakesOnlyMissingAndFailedComparisons(t *testing.T) {
	var ran []string
	run := func(_ context.Context, _ *options, r *row) (outcome, error) {
		ran = append(ran, r.name)
		return outcome{}, nil
	}
	r := report{Rows: []outcome{{Row: "a", Done: true}, {Row: "b", Done: true, Error: "no peer"},
		{Row: "a", Round: 1}, {Row: "b", Round: 1, Done: true}}}
	r.resume(t.Context(), &options{comparisons: 3}, []*row{{name: "a", run: run}, {name: "b", run: run}})
	if want := []string{"b", "a", "a", "b"}; !slices.Equal(ran, want) || len(r.Rows) != 6 || r.err() != nil {
		t.Errorf("ran %v, want %v; the report has %+v", ran, want, r.Rows)
	}
}

func TestPeerRunsUntilItStopsImproving(t *testing.T) {
	for _, tc := range []struct {
		name      string
		fixed     time.Duration
		cpu, want []float64 // a run with 0 fails
		cold      bool
	}{
		{name: "warm", cpu: []float64{100, 99}, want: []float64{100, 99}},
		{name: "improving", cpu: []float64{100, 50, 40, 41}, want: []float64{40, 41}},
		{name: "limit", cpu: []float64{100, 90, 80, 70, 60, 50}, want: []float64{60, 50}, cold: true},
		{name: "failure", cpu: []float64{100, 50, 0}, want: []float64{100, 50}, cold: true},
		{name: "fixed warm-up", fixed: time.Second, cpu: []float64{100, 50}, want: []float64{100, 50}},
	} {
		p, runs := newComparison(&options{warmPeer: tc.fixed}, []*row{{}}, nil), 0
		out := &p.outcomes[0]
		p.repeatUntilWarm(func(int) {
			if runs++; runs > len(tc.cpu) || tc.cpu[runs-1] == 0 {
				out.fail(errors.New("run failed"))
			} else {
				out.add(false, measured{CPU: tc.cpu[runs-1]})
			}
		})
		want := []measured{{CPU: tc.want[0]}, {CPU: tc.want[1]}}
		if runs != len(tc.cpu) || !slices.Equal(out.Other, want) || out.Cold != tc.cold {
			t.Errorf("%s: got %+v after %d runs, want %v after %d, cold %t", tc.name, *out, runs, tc.want, len(tc.cpu), tc.cold)
		}
	}
}

func TestRowsShareAPeerOnlyIfItsConfigurationIsTheSame(t *testing.T) {
	rs, err := choose([]string{"kafka-batch-1", "kafka-batch-3", "idle-kafka", "kafka-share-1", "kafka-fetch-1"})
	if err != nil {
		t.Fatal(err)
	}
	var got []int
	for _, group := range groupRows(rs) {
		got = append(got, len(group))
	}
	if want := []int{2, 1, 1, 1}; !slices.Equal(got, want) {
		t.Errorf("group sizes are %v, want %v", got, want)
	}
}

func TestTableRowsExist(t *testing.T) {
	for _, r := range tableRows {
		if chosen, err := choose([]string{r.name}); err != nil || chosen[0].name != r.name {
			t.Errorf("row %s not found: %v", r.name, err)
		}
	}
}

func TestParseTrafficSeparatesPeersFromClients(t *testing.T) {
	got := parseTraffic(`0 0 127.0.0.51:7400 127.0.0.1:4000 users:(("trine",pid=7,fd=3)) bytes_sent:10 segs_out:2 data_segs_out:1
0 0 127.0.0.1:4001 127.0.0.52:7400 users:(("trine",pid=7,fd=4)) bytes_sent:5 bytes_received:6 segs_out:1
0 0 127.0.0.51:9092 127.0.0.1:47400 users:(("trine",pid=7,fd=5)) bytes_received:100
`)
	if want := (nodeTraffic{traffic{2, 15, 6, 3}, traffic{1, 0, 100, 0}}); got[7] != want {
		t.Errorf("got %+v, want %+v", got[7], want)
	}
}
