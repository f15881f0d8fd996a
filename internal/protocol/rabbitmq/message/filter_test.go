package message

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
)

func TestEmptyFilterValueCountsAsUnfiltered(t *testing.T) {
	with := func(value string) *core.Record {
		return &core.Record{Headers: []core.Header{{Key: filterValueName, Value: []byte(value)}}}
	}
	for name, c := range map[string]struct {
		filter *Filter
		record *core.Record
		want   bool
	}{
		"empty value, unfiltered wanted":     {NewFilter([]string{"eu"}, true), with(""), true},
		"empty value, unfiltered not wanted": {NewFilter([]string{"eu"}, false), with(""), false},
		"empty value, asked for":             {NewFilter([]string{""}, false), with(""), true},
		"no value, empty one asked for":      {NewFilter([]string{""}, false), &core.Record{}, false},
		"other value":                        {NewFilter([]string{"eu"}, true), with("us"), false},
	} {
		if got := c.filter.Matches(&record.Header{Producer: -1}, c.record); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
