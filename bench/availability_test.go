package main

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/drill"
)

func mirroredRun(broker, fault string, producers, consumers time.Duration) drill.Result {
	impact := &drill.Impact{PublisherGap: producers, ConsumerGap: consumers, ConsumerGapOpen: consumers == availabilityFault}
	return drill.Result{Broker: broker, Mode: "amqp-mirrored", Fault: fault, Valid: true,
		Runs: []drill.Injection{{Valid: true, Impact: impact}}}
}

func TestAvailabilityShowsValidRunsAndRepeatsTheOthers(t *testing.T) {
	const s = time.Second
	lossy, unhealthy, idle := mirroredRun("Other", "kill", s, s), mirroredRun("Other", "pause", s, s), mirroredRun("Other", "cut", s, s)
	lossy.Lost, lossy.Unknown = 7, 500
	unhealthy.Valid = false
	idle.Runs[0].Valid = false
	r := report{Drills: []drill.Result{lossy, unhealthy, idle,
		mirroredRun("", "kill", 9*s, 3*s), mirroredRun("", "kill", s, 3*s), mirroredRun("", "kill", 2*s, 4*s),
		mirroredRun("", "pause", s, availabilityFault), mirroredRun("", "cut", time.Millisecond, s)}}

	var table strings.Builder
	r.printAvailability(&table)
	for _, want := range []string{
		"| Mirrored queue | Trine | 1.0 to 9.0 / 4.0 | 1.0 / >40 | 0.1 / 1.0 | 1 |",
		"| Other | 1.0† / 1.0, 7 lost | no valid run | no valid run | 0 |",
	} {
		if !strings.Contains(table.String(), want) {
			t.Errorf("the table lacks %q:\n%s", want, &table)
		}
	}

	got := r.missingDrills(&options{comparisons: 1}, availabilityClusters([]string{"rabbitmq-3"}))
	want := []availabilityJob{{Cluster: "rabbitmq-3.10", Round: 1, Modes: []string{"amqp-mirrored"}, Faults: []string{"pause", "cut"}}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("missing jobs are %#v, want %#v", got, want)
	}
}

func TestAvailabilityModesExistInTheDrill(t *testing.T) {
	for _, m := range availabilityModes {
		if !slices.ContainsFunc(drill.Modes, func(d drill.Mode) bool { return d.Name == m.name }) {
			t.Errorf("the drill has no mode %q", m.name)
		}
	}
}
