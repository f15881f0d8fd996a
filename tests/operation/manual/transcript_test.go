//go:build full

package manual

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"trine/tests/support/nodes"
)

var (
	transcript = regexp.MustCompile("(?ms)^## Kill a node$.*?^```console(\n.*?)^```$")
	varying    = regexp.MustCompile(`pid \d+|\d\d:\d\d:\d\d`)
)

// matchesTranscript reports whether a command's output is the one shown, in which a line "..." stands for any lines.
func matchesTranscript(shown, output string) bool {
	normalize := func(s string) string { return varying.ReplaceAllString(strings.Join(strings.Fields(s), " "), "") }
	pattern := strings.ReplaceAll(regexp.QuoteMeta(normalize(shown)), ` \.\.\.`, ".*")
	return regexp.MustCompile("^" + pattern + "$").MatchString(normalize(output))
}

func TestREADMEShowsTheRealOutputOfAKilledNode(t *testing.T) {
	readme, err := os.ReadFile("../../../README.md")
	nodes.Check(t, err)
	block := transcript.FindSubmatch(readme)
	if block == nil {
		t.Fatal("the README has no transcript under the heading Kill a node")
	}
	dir, env := t.TempDir(), append(os.Environ(), "PATH="+tools(t))
	dev, err := nodes.Start(filepath.Join(dir, "dev.log"), "dev", "--data", filepath.Join(dir, "trine-data/dev"))
	nodes.Check(t, err)
	defer dev.Stop()
	nodes.Check(t, dev.Await("Clients can connect"))

	for _, step := range strings.Split(string(block[1]), "\n$ ")[1:] {
		line, shown, _ := strings.Cut(step, "\n")
		if variable, ok := strings.CutPrefix(line, "export "); ok {
			env = append(env, variable)
			continue
		}
		for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(200 * time.Millisecond) {
			cmd := exec.CommandContext(t.Context(), "bash", "-c", strings.ReplaceAll(line, "bin/trine", "trine"))
			cmd.Dir, cmd.Env = dir, env
			output, err := cmd.CombinedOutput()
			if matchesTranscript(shown, string(output)) {
				break
			}
			// The status changes until the node has been declared failed.
			if line != "bin/trine status" || time.Now().After(deadline) {
				t.Fatalf("%s (error %v) prints\n%s\nbut the README shows\n%s", line, err, output, shown)
			}
		}
	}
}
