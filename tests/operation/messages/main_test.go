//go:build full

package messages

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"trine/tests/support/nodes"
)

var cluster *nodes.Cluster

func TestMain(m *testing.M) {
	os.Exit(nodes.Main(func() int {
		dir, err := os.MkdirTemp("", "trine-messages-")
		if err == nil {
			defer os.RemoveAll(dir)
			cluster, err = nodes.Dev(dir, 3)
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer cluster.Stop()
		code := m.Run()
		if code != 0 {
			fmt.Fprint(os.Stderr, cluster.Complaints())
		}
		return code
	}))
}

const patience = time.Minute

var (
	check     = nodes.Check
	waitUntil = nodes.Poller{Timeout: patience, Interval: 50 * time.Millisecond}.Until
)

// buffer collects the output of a running process.
type buffer struct {
	mu   sync.Mutex
	data bytes.Buffer
}

func (b *buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.data.Write(p)
}

func (b *buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.data.String()
}

// process is one run of trine. It is killed at the end of the test.
type process struct {
	*exec.Cmd
	out, log buffer
}

// command prepares to run trine with space-separated arguments.
func command(t *testing.T, args string) *process {
	t.Helper()
	program, err := nodes.Program()
	check(t, err)
	p := &process{Cmd: exec.CommandContext(t.Context(), program, strings.Fields(args)...)}
	p.Env = append(p.Environ(), "TRINE_HTTP="+cluster.Addresses("15672", 0))
	p.Stdout, p.Stderr = &p.out, &p.log
	return p
}

// run runs trine, which must succeed, and returns its standard output.
func run(t *testing.T, stdin, args string) string {
	t.Helper()
	p := command(t, args)
	p.Stdin = strings.NewReader(stdin)
	if err := p.Run(); err != nil {
		t.Fatalf("trine %s: %v: %s", args, err, &p.log)
	}
	return p.out.String()
}

// refused runs trine, which must fail with a message that contains want.
func refused(t *testing.T, args, want string) {
	t.Helper()
	p := command(t, args)
	if err := p.Run(); err == nil || !strings.Contains(p.log.String(), want) {
		t.Fatalf("trine %s: got %v and %q, want an error with %q", args, err, &p.log, want)
	}
}

// numbers returns the lines from first up to end.
func numbers(first, end int) string {
	var b strings.Builder
	for i := first; i < end; i++ {
		fmt.Fprintf(&b, "message-%08d\n", i)
	}
	return b.String()
}

// missing returns how many lines of want are not in got.
func missing(got, want string) (n int) {
	seen := map[string]bool{}
	for line := range strings.Lines(got) {
		seen[line] = true
	}
	for line := range strings.Lines(want) {
		if !seen[line] {
			n++
		}
	}
	return n
}

func contains(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, text := range want {
		if !strings.Contains(got, text) {
			t.Errorf("%q does not contain %q", got, text)
		}
	}
}
