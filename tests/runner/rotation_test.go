package main

import (
	"fmt"
	"maps"
	"testing"
)

// required rotates four parts, two of which fit into a check, and returns why each required part is required.
func required(results []result, product string) map[string]string {
	candidates := []*candidate{{part: &part{name: "fixed", minutes: checkMinutes - 20}}}
	for _, name := range []string{"a", "b", "c", "d"} {
		candidates = append(candidates, &candidate{part: &part{name: name, minutes: 10, subject: name}})
	}
	rotate(candidates, results, product)
	reasons := map[string]string{}
	for _, c := range candidates {
		if c.reason != "" {
			reasons[c.name] = c.reason
		}
	}
	return reasons
}

func TestRotationChoosesByFailureSubjectAndWait(t *testing.T) {
	const waited, changed, failure = "waited longest", "subject changed", "failed last time"
	old := func(name, outcome, subject string) result {
		return result{Part: name, Outcome: outcome, Product: "old", Subject: subject}
	}
	a, b, c, d := old("a", passed, ""), old("b", passed, ""), old("c", passed, ""), old("d", passed, "")
	for name, test := range map[string]struct {
		results []result
		want    map[string]string
	}{
		"oldest passes":    {[]result{a, c, d, b, a}, map[string]string{"c": waited, "d": waited}},
		"never run":        {[]result{b, a, c}, map[string]string{"d": waited, "b": waited}},
		"interrupted":      {[]result{a, b, c, d, old("a", interrupted, "")}, map[string]string{"a": waited, "b": waited}},
		"changed subject":  {[]result{a, b, c, old("d", passed, "other")}, map[string]string{"a": waited, "d": changed}},
		"too many changes": {[]result{a, b, old("c", passed, "other"), old("d", passed, "other")}, map[string]string{"a": waited, "c": changed}},
		"failure":          {[]result{a, b, c, d, old("d", failed, "")}, map[string]string{"a": waited, "d": failure}},
		"resumed check": {[]result{a, b, c, d, {Part: "a", Outcome: passed, Product: "new"}},
			map[string]string{"a": waited, "b": waited}},
		"failure when run by name": {[]result{a, b, c, d, {Part: "d", Outcome: failed, Product: "new"}},
			map[string]string{"a": waited, "b": waited, "d": failure}},
	} {
		test.want["fixed"] = "always"
		if got := required(test.results, "new"); !maps.Equal(got, test.want) {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestRotationReachesEveryPart(t *testing.T) {
	for _, test := range []struct {
		name        string
		checks      int
		keepResults bool
	}{{"one clone", 2, true}, {"a new clone for each check", 20, false}} {
		var results []result
		ran := map[string]bool{}
		for i := range test.checks {
			product := fmt.Sprint("product ", i)
			for name := range required(results, product) {
				ran[name] = true
				if test.keepResults {
					results = append(results, result{Part: name, Outcome: passed, Product: product})
				}
			}
		}
		if len(ran) != 5 {
			t.Errorf("%s: %d checks ran only %v", test.name, test.checks, ran)
		}
	}
}
