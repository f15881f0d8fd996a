package drill

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"trine/tests/support/testsize"
)

// alone waits until no other drill runs on this machine.
func alone(t *testing.T) {
	t.Helper()
	name := filepath.Join(os.TempDir(), "trine-drill.lock")
	f, err := os.Open(name) // The file may belong to another user.
	if errors.Is(err, os.ErrNotExist) {
		f, err = os.OpenFile(name, os.O_CREATE, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
}

// TestShortSelectionKeepsItsPromises breaks real processes: each protocol, both kinds
// of replication, and what the power cut leaves. The small size uses the built-in RocketMQ client,
// and the large size uses Apache's.
func TestShortSelectionKeepsItsPromises(t *testing.T) {
	program := broker(t)
	alone(t)
	const replicated = "kafka-insync,kafka-majority,amqp-quorum,amqp-mirrored,amqp10-quorum,stream-dedup,mqtt-qos1,mqtt-qos2," +
		"rocket-sync,rocket-dledger"
	type selection []struct{ modes, faults string }
	for _, c := range testsize.Pick(selection{{replicated, "kill"}}, selection{
		{replicated, "kill,term,kill-all"},
		{"kafka-majority,amqp-quorum,amqp10-quorum,stream-dedup,mqtt-qos2,rocket-dledger,kafka-transactions-majority", "power"},
		{"amqp10-quorum-dead,stream-dedup-dead,mqtt-qos2-dead", "kill"},
		{"kafka-transactions", "kill"},
		{"kafka-insync,amqp-classic", "alter"},
		{"kafka-min3", "kill-other"},
	}) {
		rs, err := Run(t.Context(), Options{Program: program, Modes: strings.Split(c.modes, ","),
			Faults: strings.Split(c.faults, ","), Rate: 1000, Runs: 1, Keep: t.TempDir(),
			rocket:  testsize.Pick[rocketLibrary](builtinRocket{}, apacheRocket{}),
			Address: fmt.Sprintf("127.%d.%d.0", 100+os.Getpid()/250%100, 1+os.Getpid()%250),
			Said:    func(line string) { t.Log(line) }})
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range rs {
			if modeNamed(r.Mode).Transacts && r.Replayed == 0 {
				t.Errorf("%s %s: no request came a second time", r.Mode, r.Fault)
			}
		}
		for _, r := range Rows(rs) {
			if !Kept([]Row{r}) {
				t.Errorf("%s %s: %s %v", r.Mode, r.Fault, r.word(), r.Why)
			}
		}
	}
}
