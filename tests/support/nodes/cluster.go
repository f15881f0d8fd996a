package nodes

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"trine/internal/launch"
)

// elsewhere is the address of node 1 if there is no network namespace. It depends on the process ID, because
// go test runs packages in parallel.
var elsewhere = fmt.Sprintf("127.%d.%d.1", 10+os.Getpid()/250%50, 1+os.Getpid()%250)

// Main runs a package's tests in a network of their own. The nodes of each cluster get 4, 1 and 8 event loops.
func Main(run func() int) int {
	if code, entered := enter(); entered {
		return code
	}
	// The commands that tests run must not use the developer's saved contexts.
	os.Setenv("TRINE_CONTEXTS_FILE", os.DevNull)
	os.Unsetenv("TRINE_CONTEXT")
	// By default, a node has several event loops only on a machine with four or more cores.
	os.Setenv(launch.TestLoopsVariable, cmp.Or(os.Getenv(launch.TestLoopsVariable), "4,1,8"))
	defer func() {
		if built.dir != "" {
			os.RemoveAll(built.dir)
		}
	}()
	return failOnDataRaces(func() int { return withAllTiered(run) })
}

// inside marks the process that runs in its own namespaces. Its value has their flags.
const inside = "TRINE_TESTS_INSIDE"

// Again returns a command that runs this test binary again with more variables. Main gives it another network.
func Again(variables ...string) *exec.Cmd {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), append(variables, inside+"=")...)
	return cmd
}

var built struct {
	once sync.Once
	dir  string
	err  error
}

// Program returns the path of trine. Unless TRINE_TEST_BINARY specifies a binary, the first call builds one.
func Program() (string, error) {
	if path := os.Getenv("TRINE_TEST_BINARY"); path != "" {
		return exec.LookPath(path)
	}
	built.once.Do(func() {
		if built.dir, built.err = os.MkdirTemp("", "trine-program-"); built.err != nil {
			return
		}
		build := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-w", "-o", filepath.Join(built.dir, "trine"),
			"trine/cmd/trine")
		if out, err := build.CombinedOutput(); err != nil {
			built.err = fmt.Errorf("build trine: %w\n%s", err, out)
		}
	})
	return filepath.Join(built.dir, "trine"), built.err
}

// Installed is a path below what tests/install made.
func Installed(path ...string) string {
	return filepath.Join(append([]string{cmp.Or(os.Getenv("TRINE_TEST_CACHE"), "/tmp/trine-test-cache")}, path...)...)
}

// Trine runs the program to its end and gives all that it printed.
func Trine(args ...string) (string, error) {
	program, err := Program()
	if err != nil {
		return "", err
	}
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("trine %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return string(out), err
}

// Process is a program that runs beside the tests. What it prints stands in a file.
type Process struct{ *launch.Process }

// Start runs trine.
func Start(log string, args ...string) (*Process, error) { return startWith(nil, log, args...) }

func startWith(env []string, log string, args ...string) (*Process, error) {
	program, err := Program()
	if err != nil {
		return nil, err
	}
	if args[0] == "serve" || args[0] == "dev" {
		args = slices.Concat(args, tierAllFlags)
	}
	return startProcess(env, log, program, args...)
}

// StartOther runs a program that is not trine.
func StartOther(log, program string, args ...string) (*Process, error) {
	return startProcess(nil, log, program, args...)
}

func startProcess(env []string, log, program string, args ...string) (*Process, error) {
	p := &launch.Process{Name: filepath.Base(program), Program: program, Args: args, Log: log, Env: append(env, launch.CrashOnPanic)}
	watchDisk(p)
	return &Process{p}, p.Start()
}

// Await waits until it has printed text.
func (p *Process) Await(text string) error {
	for end := time.Now().Add(60 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		exited, output := p.PID() == 0, p.Output()
		if strings.Contains(output, text) {
			return nil
		}
		if exited || time.Now().After(end) {
			return fmt.Errorf("%s %q did not print %q (exited: %t): %s", p.Name, p.Args, text, exited, output)
		}
	}
}

// Stop ends it as Ctrl-C does and waits for its end.
func (p *Process) Stop() {
	p.Signal(syscall.SIGINT)
	p.Wait(context.Background())
}

// Cluster is a trine dev that runs.
type Cluster struct {
	*Process
	Hosts []string // the nodes' addresses
	Data  string
}

// Dev starts n nodes with their data in a directory, and waits until all of them serve. So that a test can choose any mode,
// classic queues and RocketMQ brokers have one replica by default. Kafka topics have up to three.
func Dev(data string, n int) (*Cluster, error) { return DevAt(Host(), data, n) }

// DevAt is like Dev, but the nodes have consecutive addresses that start at first.
func DevAt(first, data string, n int) (*Cluster, error) {
	return toleratingStalls(DevWithDefaultTimeout(first, data, n))
}

// DevWithDefaultReplicas is like Dev, but has no setting for the number of replicas.
func DevWithDefaultReplicas(data string, n int) (*Cluster, error) {
	return toleratingStalls(startDev(nil, Host(), data, n))
}

func toleratingStalls(c *Cluster, err error) (*Cluster, error) {
	if err != nil {
		return nil, err
	}
	if err := c.tolerateStalls(); err != nil {
		c.Stop()
		return nil, err
	}
	return c, nil
}

// DevWithDefaultTimeout is like DevAt, but does not set LongFailureTimeout. It is for tests that wait for the failure
// timeout, for example because they pause or drain a node.
func DevWithDefaultTimeout(first, data string, n int) (*Cluster, error) {
	factor := min(n, 3)
	return startDev([]string{launch.Unreplicated, fmt.Sprint("TRINE_KAFKA_REPLICAS=", factor),
		fmt.Sprint("TRINE_KAFKA_MIN_IN_SYNC=", max(1, factor-1))}, first, data, n)
}

func startDev(env []string, first, data string, n int) (*Cluster, error) {
	c := &Cluster{Data: data}
	at := netip.MustParseAddr(first)
	for range n {
		c.Hosts = append(c.Hosts, at.String())
		at = at.Next()
	}
	if err := os.MkdirAll(data, 0o750); err != nil {
		return nil, err
	}
	var err error
	c.Process, err = startWith(env, filepath.Join(data, "dev.log"), "dev", "-n", strconv.Itoa(n), "--data", data,
		"--address", first)
	if err != nil {
		return nil, err
	}
	if err := c.Await("Clients can connect"); err != nil {
		c.Stop()
		return nil, err
	}
	return c, nil
}

// Addresses are the nodes' with a port, with commas between, those from the nth on first.
func (c *Cluster) Addresses(port string, first int) string {
	var s []string
	for i := range c.Hosts {
		s = append(s, c.Hosts[(first+i)%len(c.Hosts)]+":"+port)
	}
	return strings.Join(s, ",")
}

// Address returns a node's standard address for a listener flag such as "mqtt". Nodes are counted from 1.
func (c *Cluster) Address(node int, flag string) string { return launch.Address(c.Hosts[node-1], flag) }

// WebSocketURL is like Address for "web-mqtt" and "web-stomp", but returns a URL.
func (c *Cluster) WebSocketURL(node int, flag string) string {
	return "ws://" + c.Address(node, flag) + "/ws"
}

// Complaints are the last lines of the nodes' logs that are more than news.
func (c *Cluster) Complaints() string {
	const most = 60 // a node
	var said strings.Builder
	for n := range c.Hosts {
		b, _ := os.ReadFile(c.Node(n+1) + ".log")
		var lines []string
		for line := range strings.Lines(string(b)) {
			if !strings.Contains(line, " level=INFO ") {
				lines = append(lines, fmt.Sprintf("node %d: %s", n+1, line))
			}
		}
		said.WriteString(strings.Join(lines[max(0, len(lines)-most):], ""))
	}
	return said.String()
}

// Node gives the data directory of a node, counted from 1.
func (c *Cluster) Node(n int) string { return filepath.Join(c.Data, fmt.Sprintf("node-%d", n)) }

// Do gives the cluster an order: kill, pause, resume, stop, start.
func (c *Cluster) Do(t *testing.T, verb string, node int) {
	t.Helper()
	if _, err := Trine("dev", verb, strconv.Itoa(node), "--data", c.Data); err != nil {
		t.Fatal(err)
	}
}

// Status is what trine status --json prints, as far as the tests look at it.
type Status struct {
	Nodes []struct {
		Node                int
		Disk                string
		Alive, Voter, Leads bool
		DiskShort           bool `json:"disk_short"`
	}
	Streams []struct {
		Name, Mode string
		Leader     int
		Epoch      int64
		InSync     int `json:"in_sync"`
		MinInSync  int `json:"min_in_sync"`
		Changing   bool
		Members    []struct {
			Node   int
			Disk   string
			InSync bool `json:"in_sync"`
		}
		Lag map[string]int64
	}
}

// Status asks a node, counted from 1.
func (c *Cluster) Status(node int) (*Status, error) {
	program, err := Program()
	if err != nil {
		return nil, err
	}
	var out, said bytes.Buffer
	cmd := exec.Command(program, "status", "--json", "--http", c.Hosts[node-1]+":15672")
	cmd.Stdout, cmd.Stderr = &out, &said
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("trine status: %w: %s", err, said.Bytes())
	}
	s := &Status{}
	return s, json.Unmarshal(out.Bytes(), s)
}

// Until waits until a node's status is as ok says; its error is what is missing.
func (c *Cluster) Until(t *testing.T, node int, ok func(*Status) error) (s *Status) {
	t.Helper()
	Poller{Timeout: 30 * time.Second, Interval: 50 * time.Millisecond}.Await(t, fmt.Sprint("node ", node), func() (err error) {
		if s, err = c.Status(node); err != nil {
			return err
		}
		return ok(s)
	})
	return s
}

// Whole is nil once all nodes live and vote and every copy of every stream is in sync and
// lacks nothing.
func (c *Cluster) Whole(s *Status) error {
	if len(s.Nodes) != len(c.Hosts) {
		return fmt.Errorf("%d nodes", len(s.Nodes))
	}
	var missing []error
	for _, n := range s.Nodes {
		if !n.Alive || !n.Voter {
			missing = append(missing, fmt.Errorf("node %d: alive %v, votes %v", n.Node, n.Alive, n.Voter))
		}
	}
	for _, st := range s.Streams {
		for _, m := range st.Members {
			if lag, known := st.Lag[strconv.Itoa(m.Node)]; !m.InSync || !known || lag != 0 {
				missing = append(missing, fmt.Errorf("%s: node %d: in sync %v, lag %d (known: %v)", st.Name,
					m.Node, m.InSync, lag, known))
			}
		}
		if st.Leader == 0 || st.Changing {
			missing = append(missing, fmt.Errorf("%s: leader %d, changing %v", st.Name, st.Leader, st.Changing))
		}
	}
	return errors.Join(missing...)
}
