package nodes

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// BuildRelease returns the path of the binary of an earlier release. The first call for a commit builds it from this
// repository's history, and keeps it in TRINE_TEST_CACHE.
func BuildRelease(t *testing.T, commit string) string {
	t.Helper()
	top, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	if err != nil {
		t.Fatalf("this test builds earlier releases from the git history; run it in a clone: %v", err)
	}
	hash, err := exec.Command("git", "rev-parse", "--verify", commit+"^{commit}").Output()
	if err != nil {
		t.Fatalf("release %s is not in this clone; run git fetch --unshallow", commit)
	}
	program := Installed("releases", strings.TrimSpace(string(hash)), "trine")
	if _, err := os.Stat(program); err == nil {
		return program
	}
	// The build inherits GOFLAGS from make, so it reuses the compiled packages that have not changed since the release.
	// The binary gets its name last, so that a concurrent test never runs a partial file.
	const script = `git archive "$1" | tar -x -C "$2"; cd "$2"
		GOGC=400 go build -buildvcs=false -ldflags=-w -o "$3.$$" ./cmd/trine; mv "$3.$$" "$3"`
	c := exec.Command("sh", "-ec", script, "sh", commit, t.TempDir(), Must(filepath.Abs(program))(t))
	c.Dir = strings.TrimSpace(string(top))
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("build release %s: %v\n%s", commit, err, out)
	}
	return program
}
