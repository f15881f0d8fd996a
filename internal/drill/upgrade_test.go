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

// releases are the earlier ones whose nodes may share a cluster with this one's: their commits, and the cluster
// version that each knows.
var releases = []struct {
	commit string
	knows  int
}{{"b448887", 1}, {"8f2c15e", 2}, {"731bc86", 3}, {"eff709f", 4}, {"3d30062", 6}, {"66fddf6e", 8}, {"43b2a89c", 12},
	{"b782794f", 14}, {"f54d9318", 16}, {"4ceda1f6", 17}, {"37acdd4d", 18}}

func init() { download = downloadReleaseModules }

// downloadReleaseModules adds the dependencies of the earlier releases to Go's module cache.
func downloadReleaseModules() {
	const script = `dir=$(mktemp -d); trap 'rm -r "$dir"' EXIT
		for file in go.mod go.sum; do git show "$1:$file" >"$dir/$file"; done
		go -C "$dir" mod download`
	for _, r := range releases {
		if out, err := exec.Command("sh", "-ec", script, "sh", r.commit).CombinedOutput(); err != nil {
			fmt.Fprintf(os.Stderr, "failed to download the modules of release %s: %v\n%s", r.commit, err, out)
		}
	}
}

// TestNodesAreUpgradedOneByOneUnderLoad replaces each node of a cluster of an earlier release, takes one
// back, and upgrades it again, while clients of all protocols are at work; then it raises the version.
// No stream changes its kind meanwhile, as one of a DLedger group does when it is made: in the oldest
// release it may end a node whose leaderships move.
//
// It begins with the latest release. UPGRADES=all, which `make drill` sets, also tries the others.
func TestNodesAreUpgradedOneByOneUnderLoad(t *testing.T) {
	from := releases[len(releases)-1:]
	if os.Getenv("UPGRADES") == "all" {
		from = releases
	}
	for _, r := range from {
		t.Run("from "+r.commit, func(t *testing.T) { upgraded(t, r.commit, r.knows) })
	}
}

func upgraded(t *testing.T, commit string, knows int) {
	older, program := testnodes.BuildRelease(t, commit), broker(t)
	alone(t)
	t.Setenv("GOMAXPROCS", "8") // upgraded nodes have several bulk connections to each other, but one to older nodes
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
	if knows < core.ClusterVersion {
		t.Run("then the release before is refused", func(t *testing.T) { refusedOnceRaised(t, older, program, knows) })
	}
	if knows >= 12 {
		t.Run("large messages survive a rollback", func(t *testing.T) { largeMessagesSurviveARollback(t, older, program) })
	}
}
