//go:build full

package drill

import (
	"fmt"
	"os"
	"testing"
	"time"
)

// TestACountedLossIsSeenThroughRealProcesses holds the followers back and kills the
// leader: with acks=1 the tail is lost, and the drill must see it.
func TestACountedLossIsSeenThroughRealProcesses(t *testing.T) {
	program := broker(t)
	alone(t)
	rs, err := Run(t.Context(), Options{Program: program, Modes: []string{"kafka-acks1"}, Faults: []string{"kill"},
		Rate: 1000, Runs: 1, Hold: 200 * time.Millisecond, Keep: t.TempDir(),
		Address: fmt.Sprintf("127.%d.%d.100", 100+os.Getpid()/250%100, 1+os.Getpid()%250)})
	if err != nil {
		t.Fatal(err)
	}
	if r := rs[0]; !r.Valid || r.Lost == 0 {
		t.Fatalf("%d lost of %d, valid %v %s", r.Lost, r.Acked, r.Valid, r.Why)
	}
}
