package main

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"
	"time"
)

func TestProbeCountsMessagesFromWhenTheyWereDue(t *testing.T) {
	start := time.Now().Add(-time.Hour)
	p := &probe{load: &load{}, clock: clock{start, time.Minute}}
	for _, n := range []uint64{0, 2, 1, 4} {
		p.arrived(binary.BigEndian.AppendUint64(nil, n))
	}
	got, err := p.latencies(t.Context(), p.clock.due(1), p.clock.due(3))
	if err != nil || got.count() != 2 || got.at()[0].Truncate(time.Minute) != 59*time.Minute {
		t.Errorf("latencies of messages 1 and 2 = %v, %v; want 58 and 59 minutes", got, err)
	}
	lost := errors.New("connection lost")
	p.fail(lost)
	if _, err := p.latencies(t.Context(), p.clock.due(1), p.clock.due(5)); !errors.Is(err, lost) {
		t.Errorf("a period with a missing message returned %v", err)
	}
}

func TestNeighborsTableHasMediansAndAllElections(t *testing.T) {
	jobs, err := chooseNeighborJobs([]string{"purge"})
	if err != nil {
		t.Fatal(err)
	}
	r := &report{}
	for round, p99 := range []float64{30, 10, 20} {
		r.put(outcome{Row: jobs[0].rowName(true), Round: round, Done: true, Trine: []measured{
			{QuietP99: 1, P99: p99, Most: 40, FreeCPU: 0.5, LongestStep: 7, Elections: round / 2}, {QuietP99: 2, P99: 3, Most: 4}}}, "")
	}
	r.put(outcome{Row: jobs[0].rowName(false), Done: true, Error: "timed out"}, "")
	var out strings.Builder
	r.printNeighbors(&out)
	want := "| `purge` | 1.0 | 20.0 | 40.0 | 2.0 | 3.0 | 4.0 | 50 % | 1 | 7.0 | RabbitMQ | failed | failed | failed | failed |\n"
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("table:\n%swant as its last row:\n%s", &out, want)
	}
}

func TestOnlyATransferToThePreferredLeaderIsNoElection(t *testing.T) {
	for name, c := range map[string]struct{ from, to, epochs, want int }{
		"no change":              {1, 1, 0, 0},
		"to the preferred node":  {1, 2, 1, 0},
		"to another node":        {2, 3, 1, 1},
		"to the same node":       {2, 2, 1, 1},
		"after a lost leader":    {0, 2, 1, 1},
		"after another election": {1, 2, 2, 2},
	} {
		members := []struct{ Node int }{{2}, {1}, {3}}
		before, after := leadership{1, c.from, members}, leadership{1 + c.epochs, c.to, members}
		if got := elections(map[string]leadership{mqttSessions: before}, map[string]leadership{mqttSessions: after}); got != c.want {
			t.Errorf("%s: counted %d elections, want %d", name, got, c.want)
		}
		if got := elections(map[string]leadership{"probe": before}, map[string]leadership{"probe": after}); got != c.epochs {
			t.Errorf("%s: counted %d elections of another stream, want %d", name, got, c.epochs)
		}
	}
}
