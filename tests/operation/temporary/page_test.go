//go:build full

package temporary

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"trine/tests/support/nodes"
)

// examples returns the blocks of docs/TESTING.md in one language, and puts trine on the PATH.
func examples(t *testing.T, language string) (blocks []string) {
	bin := t.TempDir()
	nodes.Check(t, os.Symlink(nodes.Must(nodes.Program())(t), filepath.Join(bin, "trine")))
	t.Setenv("PATH", bin+string(filepath.ListSeparator)+os.Getenv("PATH"))
	page := nodes.Must(os.ReadFile("../../../docs/TESTING.md"))(t)
	for _, block := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```$").FindAllSubmatch(page, -1) {
		blocks = append(blocks, string(block[1]))
	}
	return blocks
}

func runIn(t *testing.T, dir string, command ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %v\n%s", command, err, out)
	}
}

const goTest = `package example

import ("encoding/json"; "net/http"; "os"; "os/exec"; "syscall"; "testing")

func TestReady(t *testing.T) {
	response, err := http.Get("http://" + startTrine(t)["http"] + "/readyz")
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatal(response, err)
	}
}
`

func TestGoFixtureOfTheManualWorks(t *testing.T) {
	dir := t.TempDir()
	nodes.Check(t, os.WriteFile(filepath.Join(dir, "example_test.go"), []byte(goTest+examples(t, "go")[0]), 0o644))
	runIn(t, dir, "go", "test", "-vet=off", "example_test.go")
}

// The example for Testcontainers requires a container engine. TestClientsUseThePublishedPorts covers its commands.
func TestFailoverExampleOfTheManualWorks(t *testing.T) {
	dir := t.TempDir()
	for _, block := range examples(t, "python") {
		name := regexp.MustCompile(`^# (\w+\.py)\n`).FindStringSubmatch(block)[1]
		nodes.Check(t, os.WriteFile(filepath.Join(dir, name), []byte(block), 0o644))
	}
	runIn(t, dir, nodes.Installed("venv/bin/python"), "-B", "-m", "pytest", "test_failover.py")
}
