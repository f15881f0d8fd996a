//go:build full

package temporary

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

var poller = nodes.Poller{Timeout: time.Minute, Interval: 20 * time.Millisecond}

// account is a user without privileges, with a copy of the program and an empty temporary directory.
type account struct{ program, tmp string }

func newAccount(t *testing.T) account {
	dir := nodes.Must(os.MkdirTemp("", "account"))(t) // other users cannot enter t.TempDir
	t.Cleanup(func() { os.RemoveAll(dir) })
	a := account{program: filepath.Join(dir, "trine"), tmp: filepath.Join(dir, "tmp")}
	nodes.Check(t, exec.Command("install", nodes.Must(nodes.Program())(t), a.program).Run())
	nodes.Check(t, errors.Join(os.Chmod(dir, 0o755), os.Mkdir(a.tmp, 0o700), os.Chmod(a.tmp, 0o777)))
	return a
}

func (a account) command(program string, args ...string) *exec.Cmd {
	const nobody = 65534
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Env = a.tmp, []string{"TMPDIR=" + a.tmp, "HOME=" + a.tmp}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	return cmd
}

// leftovers returns an error if the account has a file or a running trine.
func (a account) leftovers() error {
	files, err := os.ReadDir(a.tmp)
	if err != nil || len(files) > 0 {
		return fmt.Errorf("the files %v remain, error %v", files, err)
	}
	links, _ := filepath.Glob("/proc/[0-9]*/exe") // the pattern is valid
	for _, link := range links {
		if program, _ := os.Readlink(link); program == a.program {
			return fmt.Errorf("%s is still running", filepath.Dir(link))
		}
	}
	return nil
}

// broker is a command that has printed its addresses.
type broker struct {
	Data  string
	Nodes []map[string]string

	cmd *exec.Cmd
}

func start(cmd *exec.Cmd) (*broker, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	b := &broker{cmd: cmd}
	line, _ := bufio.NewReader(stdout).ReadBytes('\n')
	if err := json.Unmarshal(line, b); err != nil {
		return nil, fmt.Errorf("%v printed %q: %w\n%s", cmd.Args, line, errors.Join(err, b.stop(syscall.SIGKILL)), &stderr)
	}
	return b, nil
}

func (b *broker) stop(signal os.Signal) error {
	return errors.Join(b.cmd.Process.Signal(signal), b.cmd.Wait())
}

func TestParallelBrokersServeAndLeaveNothing(t *testing.T) {
	a := newAccount(t)
	var running errgroup.Group
	running.SetLimit(8)
	for range nodes.Must(strconv.Atoi(cmp.Or(os.Getenv("TEMPORARY_BROKERS"), "16")))(t) {
		running.Go(func() error {
			b, err := start(a.command(a.program, "serve", "--temporary"))
			if err != nil {
				return err
			}
			return errors.Join(checkProtocols(b.Nodes[0]), b.stop(syscall.SIGTERM))
		})
	}
	nodes.Check(t, errors.Join(running.Wait(), a.leftovers()))
}

func TestKilledNodeReturnsOnItsPorts(t *testing.T) {
	a := newAccount(t)
	b := nodes.Must(start(a.command(a.program, "dev", "--temporary")))(t)
	defer b.cmd.Process.Kill()
	do := func(verb string) {
		if out, err := a.command(a.program, "dev", verb, "2", "--data", b.Data).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", verb, err, out)
		}
	}
	do("kill")
	if err := exchange(b.Nodes[1]["amqp"], "", ""); err == nil {
		t.Error("the killed node accepts connections")
	}
	do("start")
	nodes.Check(t, checkProtocols(b.Nodes[1]))
	nodes.Check(t, errors.Join(b.stop(syscall.SIGTERM), a.leftovers()))
}

func TestBrokerStopsWhenItsTestIsKilled(t *testing.T) {
	for _, command := range []string{"serve", "dev"} {
		a := newAccount(t)
		parent := nodes.Must(start(a.command("/bin/sh", "-c", `"$0" $1 --temporary 2>/dev/null; exit`, a.program, command)))(t)
		if a.leftovers() == nil {
			t.Fatal("the running broker was not found")
		}
		_ = parent.stop(syscall.SIGKILL) // the error reports the signal
		poller.Await(t, "the end of trine "+command, a.leftovers)
	}
}

func TestNextBrokerRemovesOnlyTheDataOfKilledOnes(t *testing.T) {
	a := newAccount(t)
	serve := func() *broker { return nodes.Must(start(a.command(a.program, "serve", "--temporary")))(t) }
	running, killed := serve(), nodes.Must(start(a.command(a.program, "dev", "--temporary")))(t)
	_ = killed.stop(syscall.SIGKILL) // the error reports the signal
	nodes.Check(t, serve().stop(syscall.SIGTERM))
	nodes.Check(t, errors.Join(checkProtocols(running.Nodes[0]), running.stop(syscall.SIGTERM)))
	poller.Await(t, "the end of the killed cluster's nodes", a.leftovers)
}

func TestTemporaryRefusesFlagsThatItWouldIgnore(t *testing.T) {
	a := newAccount(t)
	for args, want := range map[string]string{
		"serve --temporary --data here":              "cannot be used together",
		"dev --temporary --data here":                "cannot be used together",
		"serve --temporary --peers 2=127.0.0.2:7400": "trine dev --temporary",
	} {
		if out, err := a.command(a.program, strings.Fields(args)...).CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: got %v: %s; want an error with %q", args, err, out, want)
		}
	}
	nodes.Check(t, a.leftovers())
}

func TestPortZeroIsLoggedAndAdvertised(t *testing.T) {
	args := []string{"serve", "--data", t.TempDir(), "--listen", "127.0.0.1:0"}
	node := map[string]string{}
	for _, flag := range strings.Fields("amqp stream mqtt web-mqtt stomp web-stomp kafka nameserver broker rocketmq-grpc http") {
		args, node[flag] = append(args, "--"+flag, "127.0.0.1:0"), ""
	}
	p := nodes.Must(nodes.Start(filepath.Join(t.TempDir(), "log"), args...))(t)
	defer p.Stop()
	nodes.Check(t, p.Await("msg=serving"))
	for _, attribute := range strings.Fields(regexp.MustCompile(`msg=serving .*`).FindString(p.Output())) {
		flag, address, _ := strings.Cut(attribute, "=")
		if _, wanted := node[flag]; wanted {
			node[flag] = address
		}
	}
	nodes.Check(t, checkProtocols(node))
}

// forward publishes an address on a free port, as a container engine does. It returns that, and a count of connections.
func forward(t *testing.T, address string) (string, *atomic.Int32) {
	l, count := nodes.Must(net.Listen("tcp", "127.0.0.1:0"))(t), new(atomic.Int32)
	t.Cleanup(func() { l.Close() })
	go func() {
		for outer, err := l.Accept(); err == nil; outer, err = l.Accept() {
			count.Add(1)
			if inner, err := net.Dial("tcp", address); err == nil {
				go func() { io.Copy(inner, outer); inner.Close() }()
				go func() { io.Copy(outer, inner); outer.Close() }()
			}
		}
	}()
	return l.Addr().String(), count
}

func TestClientsUseThePublishedPorts(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	p := nodes.Must(nodes.Start(filepath.Join(t.TempDir(), "log"), "serve", "--data", t.TempDir(), "--await-ports"))(t)
	defer p.Stop()
	kafka, kafkaConnections := forward(t, "127.0.0.1:9092")
	rocket, rocketConnections := forward(t, "127.0.0.1:10911")
	for arg, want := range map[string]string{"5672=" + kafka: "port 5672 is not advertised", "9092=32771": "invalid argument"} {
		if _, err := nodes.Trine("node", "advertise", arg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", arg, err, want)
		}
	}
	nodes.Must(nodes.Trine("node", "advertise", "9092="+kafka, "10911="+rocket))(t)
	before := [2]int32{kafkaConnections.Load(), rocketConnections.Load()} // the node probes its advertised ports
	nodes.Check(t, errors.Join(checkKafka(t.Context(), "127.0.0.1:9092"), checkRocketMQ("127.0.0.1:15672", "127.0.0.1:9876")))
	if kafkaConnections.Load() == before[0] || rocketConnections.Load() == before[1] {
		t.Errorf("the published ports got %d and %d connections, and had %v before", kafkaConnections.Load(), rocketConnections.Load(), before)
	}
}
