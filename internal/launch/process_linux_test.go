package launch

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestProcessHasStoppedWhenPauseReturns(t *testing.T) {
	p, _ := startShell(t, "while :; do :; done")
	for range 100 {
		if err := p.Pause(t.Context()); err != nil {
			t.Fatal(err)
		}
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
		if err != nil || !strings.Contains(string(status), "T (stopped)") {
			t.Fatalf("the process has not stopped (error: %v):\n%s", err, status)
		}
		p.Signal(syscall.SIGCONT)
	}
}
