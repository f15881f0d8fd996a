package faults

import (
	"crypto/sha256"
	"encoding/json"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"trine/tests/support/nodes"
)

// confirmed is what a client was told to be stored, in the order in which it wrote.
type confirmed struct {
	mu    sync.Mutex
	texts []string
	at    map[string]int64 // its offset, where the protocol tells it
}

func (c *confirmed) add(text string, offset int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.at == nil {
		c.at = map[string]int64{}
	}
	c.texts, c.at[text] = append(c.texts, text), offset
}

func (c *confirmed) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.texts)
}

// recovered is what trine node recover --json prints, as far as the test looks at it.
type recovered struct {
	State   string
	Streams []struct {
		Name, State   string
		CompleteTo    int64  `json:"complete_to"`
		LeaderAloneTo *int64 `json:"leader_alone_to"`
	}
}

// refusesOtherRecoveries asks for what is none, or only for what would come of it, on a stopped node.
func refusesOtherRecoveries(t *testing.T, c *nodes.Cluster) {
	t.Helper()
	before := files(t, c.Node(1))
	for _, one := range []struct{ args, says string }{
		{"--lost 2 --yes", "a majority remains without node 2"},
		{"--lost 1,2 --yes", "--lost includes node 1, which owns this data directory"},
		{"--lost 2,3,4 --dry-run", "has no record of node 4"},
		{"--yes", "--lost is required"},
		{"--lost 2,3", "confirm with --yes"},
		{"--lost 2,3 --dry-run", "Dry run: no changes were made"},
		{"--report", "quorum recovery has not been run on this node"},
	} {
		args := append([]string{"node", "recover", "--data", c.Node(1)}, strings.Fields(one.args)...)
		if out, _ := nodes.Trine(args...); !strings.Contains(out, one.says) {
			t.Errorf("trine node recover %s says %s, not %q", one.args, out, one.says)
		}
	}
	if after := files(t, c.Node(1)); !maps.Equal(before, after) {
		t.Error("the data directory changed")
	}
}

// files gives the checksums of all files below a directory.
func files(t *testing.T, dir string) map[string][32]byte {
	t.Helper()
	all := map[string][32]byte{}
	err := filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(name)
		all[name] = sha256.Sum256(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// recoverNode runs the command on a stopped node.
func recoverNode(t *testing.T, c *nodes.Cluster, node int, lost string) *recovered {
	t.Helper()
	program, err := nodes.Program()
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(program, "node", "recover", "--lost", lost, "--data", c.Node(node), "--yes", "--json").Output()
	r := &recovered{}
	if err == nil {
		err = json.Unmarshal(out, r)
	}
	if err != nil {
		t.Fatalf("recover node %d: %v: %s", node, err, out)
	}
	return r
}

// compare holds what is there against what was confirmed, and both against the report.
func compare(t *testing.T, r *recovered, name string, l *confirmed, there []string) {
	t.Helper()
	has := map[string]bool{}
	for _, s := range there {
		has[s] = true
	}
	for _, s := range r.Streams {
		if s.Name != name {
			continue
		}
		missing, first := 0, int64(-1)
		for i, text := range l.texts {
			switch offset := l.at[text]; {
			case has[text] && first >= 0 && offset < 0:
				t.Errorf("%s: message %d is there and one before it is not", name, i)
			case has[text]:
			case offset >= 0 && offset < s.CompleteTo && (s.LeaderAloneTo == nil || offset < *s.LeaderAloneTo):
				t.Errorf("%s: the message at %d is missing, and the report says that all before %d is there", name, offset, s.CompleteTo)
			default:
				if missing++; first < 0 {
					first = int64(i)
				}
			}
		}
		if missing > 0 && s.State == "complete" && name != "kafka/leader/0" || s.State == "lost" && len(there) > 0 {
			t.Errorf("%s is said to be %s: %d of %d confirmed messages are missing, %d are there", name, s.State, missing,
				len(l.texts), len(there))
		}
		t.Logf("%s: %s up to %d; %d confirmed, %d missing", name, s.State, s.CompleteTo, len(l.texts), missing)
		return
	}
	t.Errorf("the report says nothing of %s", name)
}
