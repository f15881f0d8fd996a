//go:build full

package drill

import (
	"fmt"
	"os"
	"os/exec"
	"testing"

	"trine/internal/core"
	testnodes "trine/tests/support/nodes"
)

// previousRelease is the commit of core.PreviousRelease.
const previousRelease = "37acdd4d"

func init() { download = downloadReleaseModules }

// downloadReleaseModules adds the dependencies of the previous release to Go's module cache.
func downloadReleaseModules() {
	const script = `dir=$(mktemp -d); trap 'rm -r "$dir"' EXIT
		for file in go.mod go.sum; do git show "$1:$file" >"$dir/$file"; done
		go -C "$dir" mod download`
	if out, err := exec.Command("sh", "-ec", script, "sh", previousRelease).CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "failed to download the modules of release %s: %v\n%s", previousRelease, err, out)
	}
}

// TestNodesAreUpgradedOneByOneUnderLoad replaces each node of a cluster of the previous release, takes one
// back, and upgrades it again, while clients of all protocols are at work; then it raises the version.
func TestNodesAreUpgradedOneByOneUnderLoad(t *testing.T) {
	older, program := testnodes.BuildRelease(t, previousRelease), broker(t)
	alone(t)
	t.Setenv("GOMAXPROCS", "8") // for several bulk connections between two nodes
	rs, err := Run(t.Context(), Options{Program: program, Older: older, rocket: apacheRocket{},
		Modes:  []string{"kafka-insync", "kafka-majority", "amqp-quorum", "amqp-mirrored", "rocket-sync"},
		Faults: []string{"upgrade", "upgrade", "downgrade", "upgrade", "upgrade"}, Rate: 600, Runs: 1, Keep: t.TempDir(),
		Address: fmt.Sprintf("127.%d.%d.0", 100+os.Getpid()/250%100, 1+os.Getpid()%250),
		Said:    func(line string) { t.Log(line) }})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range Rows(rs) {
		if !Kept([]Row{r}) {
			t.Errorf("%s %s: %s %v", r.Mode, r.Fault, r.word(), r.Why)
		}
		fmt.Printf("%s, %s: the longest time without an acknowledgement was %v\n", r.Fault, r.Mode, r.GapMax)
	}
	t.Run("then the release before is refused", func(t *testing.T) { refusedOnceRaised(t, older, program, core.OldestVersion) })
	t.Run("large messages survive a rollback", func(t *testing.T) { largeMessagesSurviveARollback(t, older, program) })
}
