package mqttconformance

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

var versions = map[string]wire.Version{"3.1": wire.V31, "3.1.1": wire.V311, "5.0": wire.V5}

type scenario struct {
	name       string
	statements map[wire.Version][]string // has a key for each version with which the scenario runs
	alone      bool
	trineOnly  bool
	steps      []step
}

type step struct {
	position   string
	conditions []string
	words      []string
}

// readLines calls use with the words of each line that is not empty or a comment.
func readLines(t *testing.T, path string, use func(position string, words []string)) {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for i, line := range strings.Split(string(text), "\n") {
		if words := strings.Fields(line); len(words) > 0 && words[0] != "#" {
			use(fmt.Sprintf("%s:%d", path, i+1), words)
		}
	}
}

func loadScenarios(t *testing.T) (all []*scenario) {
	paths, err := filepath.Glob("testdata/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		readLines(t, path, func(position string, words []string) {
			if words[0] == "==" {
				all = append(all, &scenario{name: strings.Join(words[1:], " "), statements: map[wire.Version][]string{}})
			} else {
				all[len(all)-1].addLine(t, position, words)
			}
		})
	}
	return all
}

func (s *scenario) addLine(t *testing.T, position string, words []string) {
	line := strings.Join(words, " ")
	switch v := versions[strings.TrimSuffix(words[0], ":")]; {
	case v != 0:
		s.statements[v] = append(s.statements[v], words[1:]...)
	case line == "alone":
		s.alone = true
	case strings.HasPrefix(line, "trine only: "):
		s.trineOnly = true
	case line[0] == '[':
		list, rest, _ := strings.Cut(line[1:], "]")
		conditions := strings.Fields(list)
		for _, c := range conditions {
			if versions[c] == 0 && !slices.Contains([]string{"3", "trine", "mosquitto"}, c) {
				t.Fatalf("%s: unknown condition %q", position, c)
			}
		}
		s.steps = append(s.steps, step{position, conditions, strings.Fields(rest)})
	default:
		s.steps = append(s.steps, step{position, nil, words})
	}
}
