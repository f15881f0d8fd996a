// Package inventory compares what Trine serves with a complete list of another broker's routes, requests or settings.
//
// An inventory is a text file with one entry per line. An entry that Trine does not serve states the reason:
//
//	# Comments name the release and the source files that the list comes from.
//	GET /api/overview
//	GET /api/nodes/:node/memory/ets | unsupported: Trine has no Erlang tables
package inventory

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// Check fails the test for each entry of the file that is neither served nor listed as unsupported, and for each
// that is both. The function served should ask the real dispatcher or parser. Check returns all entries.
func Check(t testing.TB, path string, served func(entry string) bool) []string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	entries, problems := compare(string(text), served)
	for _, problem := range problems {
		t.Errorf("%s: %s", path, problem)
	}
	return entries
}

func compare(text string, served func(entry string) bool) (entries, problems []string) {
	seen := map[string]bool{}
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		entry, note, unsupported := strings.Cut(line, "|")
		entry = strings.TrimSpace(entry)
		isServed, problem := served(entry), ""
		switch {
		case seen[entry]:
			problem = "is listed twice"
		case unsupported && !strings.HasPrefix(note, " unsupported: "):
			problem = `must be followed by "| unsupported: REASON"`
		case unsupported && isServed:
			problem = "is served, but listed as unsupported"
		case !unsupported && !isServed:
			problem = "is neither served nor listed as unsupported"
		}
		if problem != "" {
			problems = append(problems, fmt.Sprintf("line %d: %q %s", i+1, entry, problem))
		}
		seen[entry] = true
		entries = append(entries, entry)
	}
	if len(entries) == 0 {
		problems = append(problems, "the inventory is empty")
	}
	return entries, problems
}
