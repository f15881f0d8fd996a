//go:build full

package drill

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// withoutAMQP is a program whose nodes are healthy, but do not serve the drill's clients.
const withoutAMQP = `#!/bin/sh
[ "$1" != serve ] || set -- "$@" --amqp off
exec %s "$@"
`

func TestInvalidRunKeepsTheLogsThatItReports(t *testing.T) {
	program := filepath.Join(t.TempDir(), "trine")
	if err := os.WriteFile(program, fmt.Appendf(nil, withoutAMQP, broker(t)), 0o700); err != nil {
		t.Fatal(err)
	}
	alone(t)
	t.Setenv("TMPDIR", t.TempDir())
	results, err := Run(t.Context(), Options{Program: program, Modes: []string{"amqp-quorum"}, Faults: []string{"kill"},
		Rate: 100, Runs: 1, Said: func(line string) { t.Log(line) },
		Address: fmt.Sprintf("127.%d.%d.100", 100+os.Getpid()/250%100, 1+os.Getpid()%250)})
	if err != nil || len(results) != 1 || results[0].Valid || len(results[0].Broken) > 0 {
		t.Fatalf("got %+v and error %v, want one invalid run without violations", results, err)
	}
	if _, err := os.Stat(filepath.Join(results[0].Kept, "node-1.log")); err != nil {
		t.Errorf("the report refers to %q: %v", results[0].Kept, err)
	}
}
