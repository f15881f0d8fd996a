package mqttconformance

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

// lastStatements has the last statement of each section of a standard. The numbers in a section start at 1.
var lastStatements = map[wire.Version]string{
	wire.V311: `1.5.3-3 2.2.2-2 2.3.1-7 3.1.0-2 3.1.2-24 3.1.3-11 3.1.4-5 3.2.0-1 3.2.2-6 3.3.1-12 3.3.2-3 3.3.4-1 3.3.5-2
		3.6.1-1 3.8.1-1 3.8.3-4 3.8.4-6 3.9.3-2 3.10.1-1 3.10.3-2 3.10.4-6 3.12.4-1 3.14.1-1 3.14.4-3 4.1.0-2 4.3.1-1
		4.3.2-2 4.3.3-2 4.4.0-1 4.5.0-2 4.6.0-6 4.7.1-3 4.7.2-1 4.7.3-4 4.8.0-2 6.0.0-4 7.0.0-2 7.1.1-1 7.1.2-1`,
	wire.V5: `1.5.4-3 1.5.5-1 1.5.7-1 2.1.3-1 2.2.1-6 2.2.2-1 3.1.0-2 3.1.2-30 3.1.3-12 3.1.4-6 3.2.0-2 3.2.2-22 3.3.1-13
		3.3.2-20 3.3.4-10 3.4.2-3 3.5.2-3 3.6.1-1 3.6.2-3 3.7.2-3 3.8.1-1 3.8.3-5 3.8.4-8 3.9.2-2 3.9.3-2 3.10.1-1
		3.10.3-2 3.10.4-6 3.11.2-2 3.11.3-2 3.12.4-1 3.14.0-1 3.14.1-1 3.14.2-4 3.14.4-3 3.15.1-1 3.15.2-3 4.1.0-2 4.2-1
		4.3.1-1 4.3.2-5 4.3.3-13 4.4.0-2 4.5.0-2 4.6.0-6 4.7.0-1 4.7.1-2 4.7.2-1 4.7.3-4 4.8.2-6 4.9.0-3 4.12.0-7
		4.12.1-2 4.13.1-1 4.13.2-1 6.0.0-4`,
}

type statement struct {
	version wire.Version
	id      string
}

func allStatements() (all []statement) {
	for v, list := range lastStatements {
		for last := range strings.FieldsSeq(list) {
			section, number, _ := strings.Cut(last, "-")
			for n, _ := strconv.Atoi(number); n > 0; n-- {
				if s := (statement{v, fmt.Sprintf("%s-%d", section, n)}); s != (statement{wire.V5, "2.2.1-1"}) { // The standard skips it.
					all = append(all, s)
				}
			}
		}
	}
	return all
}

// categories has the rows of the manual's table, by the names that untested.list uses.
var categories = map[string]string{
	"tested":     "Tested",
	"client":     "Bind only clients",
	"unused":     "Apply only to options that Trine does not use",
	"difference": "Differences",
}

func TestEachStatementIsAccountedForOnce(t *testing.T) {
	accounts := map[statement][]string{}
	add := func(category string, v wire.Version, ids []string) {
		for _, id := range ids {
			accounts[statement{v, id}] = append(accounts[statement{v, id}], category)
		}
	}
	for _, s := range loadScenarios(t) {
		if len(s.steps) == 0 || len(s.statements) == 0 {
			t.Errorf("scenario %q has no steps or no versions", s.name)
		}
		for v, ids := range s.statements {
			add("tested", v, ids)
		}
	}
	readLines(t, "testdata/untested.list", func(position string, words []string) {
		head, reason, _ := strings.Cut(strings.Join(words, " "), ": ")
		if words = strings.Fields(head); len(words) < 3 || categories[words[0]] == "" || words[0] == "tested" || reason == "" {
			t.Fatalf("%s: want CATEGORY VERSION ID ...: REASON", position)
		}
		add(words[0], versions[words[1]], words[2:])
	})

	counts := map[wire.Version]map[string]int{wire.V311: {}, wire.V5: {}}
	for _, s := range allStatements() {
		if len(accounts[s]) != 1 {
			t.Errorf("statement %s of %v is listed %d times: %v", s.id, s.version, len(accounts[s]), accounts[s])
			continue
		}
		counts[s.version][categories[accounts[s][0]]]++
		counts[s.version]["Total"]++
		delete(accounts, s)
	}
	for s, list := range accounts {
		if len(list) == 1 {
			t.Errorf("%v has no statement %s", s.version, s.id)
		}
	}

	manual, err := os.ReadFile("../../../docs/internals/MQTT-CONFORMANCE.md")
	if err != nil {
		t.Fatal(err)
	}
	for name, n := range counts[wire.V5] {
		if row := fmt.Sprintf("| %s | %d | %d |", name, counts[wire.V311][name], n); !strings.Contains(string(manual), row) {
			t.Errorf("the manual lacks the row %s", row)
		}
	}
}
