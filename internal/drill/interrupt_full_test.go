//go:build full

package drill

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestInterruptedDrillReportsNoLoss(t *testing.T) {
	program := broker(t)
	alone(t)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	results, err := Run(ctx, Options{Program: program, Modes: []string{"kafka-insync"}, Faults: []string{"kill"},
		Rate: 200, Runs: 2, Keep: t.TempDir(),
		Address: fmt.Sprintf("127.%d.%d.0", 100+os.Getpid()/250%100, 1+os.Getpid()%250),
		Said: func(line string) {
			if strings.Contains(line, "kill 1 of 2") {
				interrupt()
			}
		}})
	if err == nil || len(results) != 1 {
		t.Fatalf("got %d results and error %v, want one result and an error", len(results), err)
	}
	if r := results[0]; r.Acked == 0 || r.Valid || r.Lost > 0 || len(r.Broken) > 0 {
		t.Errorf("got %d acknowledged, %d lost, valid %v, violations %q; want an invalid result without findings",
			r.Acked, r.Lost, r.Valid, r.Broken)
	}
}
