package main

import (
	"slices"
	"strings"
	"testing"
)

func TestFeatureTableComparesBothSizes(t *testing.T) {
	r := report{Rows: []outcome{
		{Row: "amqp-topic", Done: true, Trine: []measured{{CPU: 1, Machine: 3}, {CPU: 3, Machine: 3}},
			Other: []measured{{CPU: 16, Machine: 20}, {CPU: 8, Machine: 10}}},
		{Row: "amqp-topic-x10", Done: true, Trine: []measured{{CPU: 6}}, Other: []measured{{CPU: 12}}},
	}}
	var out strings.Builder
	r.printFeatures(&out)
	const want = "| `amqp-topic` | 1,000 bindings | 2.00 µs | 8.00 µs | 0.25 | 0.30 | 6.00 µs | 12.0 µs | 0.50 | 3.0 |\n"
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("table does not end with %q:\n%s", want, &out)
	}
}

func TestFeaturesAreChosenByNameOrPrefix(t *testing.T) {
	for arg, want := range map[string][]string{"amqp-requeue": {"amqp-requeue"},
		"amqp-req": {"amqp-requeue", "amqp-requeue-quorum"}, "mqtt": nil} {
		chosen, err := chooseFeatures([]string{arg})
		var got []string
		for _, f := range chosen {
			got = append(got, f.name)
		}
		if !slices.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("%s: chose %v (%v), want %v", arg, got, err, want)
		}
	}
}
