package nodes

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// BuildRelease builds an earlier release from this repository's history, and returns the path of its binary.
func BuildRelease(t *testing.T, commit string) string {
	t.Helper()
	top, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	if err != nil {
		t.Fatalf("this test builds earlier releases from the git history; run it in a clone: %v", err)
	}
	has := exec.Command("git", "cat-file", "-e", commit+"^{commit}")
	if has.Dir = strings.TrimSpace(string(top)); has.Run() != nil {
		t.Fatalf("release %s is not in this clone; run git fetch --unshallow", commit)
	}
	dir := t.TempDir()
	program := filepath.Join(dir, "trine")
	c := exec.Command("sh", "-ec", `git archive "$1" | tar -x -C "$2"; cd "$2"; go build -o "$3" ./cmd/trine`,
		"sh", commit, dir, program)
	c.Dir = strings.TrimSpace(string(top))
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("build release %s: %v\n%s", commit, err, out)
	}
	return program
}
