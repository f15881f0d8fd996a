package secured

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"trine/tests/support/nodes"
)

// stepTimeout is how long one step of the example may take on a busy machine.
const stepTimeout = 3 * time.Minute

// Example is the running cluster of the example.
type Example struct {
	Host string // the address of node 1

	manual string // with the addresses replaced
	dir    string
	env    []string
}

// Start starts the cluster, and waits until the administrator ops can use it. network is the first three bytes of
// the nodes' addresses, such as "127.0.5".
func Start(t *testing.T, network string) *Example {
	t.Helper()
	manual, err := os.ReadFile("../../../docs/security/ACCESS.md")
	if err != nil {
		t.Fatal(err)
	}
	program, err := nodes.Program()
	if err != nil {
		t.Fatal(err)
	}
	e := &Example{Host: network + ".1", manual: strings.ReplaceAll(string(manual), "127.0.0.", network+"."), dir: t.TempDir()}
	e.env = []string{
		"PATH=" + strings.Join([]string{filepath.Dir(program), nodes.Installed("venv", "bin"), os.Getenv("PATH")}, ":"),
		"TRINE_CONTEXTS_FILE=" + filepath.Join(e.dir, "contexts"),
		"JAVA_TOOL_OPTIONS=-Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Drocketmq.client.rebalance.waitInterval=1000 -Duser.home=" + e.dir,
	}
	for name, target := range map[string]string{"remoting": "java/lib", "grpc": "java/rocketmq-5/lib"} {
		if err := os.Symlink(nodes.Installed(target), filepath.Join(e.dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	script := `cd "$0"; trap 'kill $(jobs -p); wait' INT` + "\n" + e.script(t, "Start the cluster") + "echo started\nwait"
	cluster, err := nodes.StartOther(filepath.Join(e.dir, "start.log"), "env", append(e.env, "bash", "-ec", script, e.dir)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Stop)
	if err := cluster.Await("started\n"); err != nil {
		t.Fatal(err)
	}
	e.Step(t, "Connect as the administrator")
	return e
}

var (
	codeBlock = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$")
	javaClass = regexp.MustCompile(`(?m)^class (\w+)`)
)

// script returns the commands under a heading, with each old string in renames replaced by the new one that follows
// it. It saves the Java programs under that heading as files.
func (e *Example) script(t *testing.T, heading string, renames ...string) (script string) {
	t.Helper()
	_, section, _ := strings.Cut(e.manual, "\n### "+heading+"\n")
	section, _, _ = strings.Cut(strings.NewReplacer(renames...).Replace(section), "\n### ")
	for _, block := range codeBlock.FindAllStringSubmatch(section, -1) {
		if block[1] != "java" {
			script += block[2]
			continue
		}
		file := filepath.Join(e.dir, javaClass.FindStringSubmatch(block[2])[1]+".java")
		if err := os.WriteFile(file, []byte(block[2]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if script == "" {
		t.Fatalf("docs/security/ACCESS.md has no commands under the heading %q", heading)
	}
	return script
}

// try runs shell commands in the example's directory, until one fails.
func (e *Example) try(t *testing.T, script string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-ec", script)
	cmd.Dir, cmd.Env, cmd.WaitDelay = e.dir, append(os.Environ(), e.env...), time.Second
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// Shell runs shell commands as the administrator, and returns their output.
func (e *Example) Shell(t *testing.T, script string) string {
	t.Helper()
	out, err := e.try(t, script)
	if err != nil {
		t.Fatalf("%s\n%v: %s", script, err, out)
	}
	return out
}

// Step runs the commands under a heading of the example.
func (e *Example) Step(t *testing.T, heading string) {
	t.Helper()
	e.Shell(t, e.script(t, heading))
}
