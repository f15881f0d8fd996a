//go:build full

package rabbitmqclients

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"trine/tests/security/oauth/provider"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

// clients maps the name of each client to a function that runs its scenarios.
type clients map[string]func(*testing.T, vhost)

var (
	goClients = clients{"go-amqp": testGoAMQP, "rabbitmq-amqp-go": testRabbitMQAMQPGo, "stream-go": testStreamGo}

	otherClients = clients{
		"rabbitmq-amqp-java": func(t *testing.T, v vhost) { runJava(t, v, "AmqpScenarios") },
		"stream-java":        func(t *testing.T, v vhost) { runJava(t, v, "StreamScenarios") },
		"spring":             func(t *testing.T, v vhost) { runJava(t, v, "SpringScenarios") },
		"qpid-jms": func(t *testing.T, v vhost) {
			v.declare(t, "quorum", "orders", "retries")
			runJava(t, v, "JmsScenarios")
		},
		"rhea": func(t *testing.T, v vhost) {
			v.declare(t, "quorum", "order", "outcomes", "drain", "recovery")
			v.declare(t, "stream", "stream")
			runProgram(t, v, "env", "CLIENT_MODULES="+nodes.Installed("node"), "node", "node/rhea.mjs")
		},
		"rstream": func(t *testing.T, v vhost) {
			runProgram(t, v, nodes.Installed("venv/bin/python"), "-B", "python/stream_scenarios.py")
		},
	}
)

func TestGoClientsOnOneNode(t *testing.T) {
	t.Parallel()
	runClients(t, startTrine(t, 0, 1), goClients)
}

func TestClientsThroughThreeNodes(t *testing.T) {
	t.Parallel()
	runClients(t, startTrine(t, 1, 3), goClients, otherClients)
}

// runClients runs each client in a new virtual host. The clients mostly wait, so they all run at once, whatever the
// value of the -parallel flag.
func runClients(t *testing.T, b *broker, groups ...clients) {
	var running sync.WaitGroup
	for _, group := range groups {
		for name, run := range group {
			running.Go(func() { t.Run(name, func(t *testing.T) { run(t, b.createVhost(t, name)) }) })
		}
	}
	running.Wait()
}

// scenarios maps names to the scenarios of a Go client. A scenario uses its name for the queues that it creates.
type scenarios map[string]func(t *testing.T, name string)

func (s scenarios) run(t *testing.T) {
	var running sync.WaitGroup
	for name, run := range s {
		running.Go(func() { t.Run(name, func(t *testing.T) { run(t, name) }) })
	}
	running.Wait()
}

// jvms limits the Java programs that run at once, because their clients have timeouts that cannot be configured.
var jvms = make(chan struct{}, 2)

func runJava(t *testing.T, v vhost, class string) {
	jvms <- struct{}{}
	defer func() { <-jvms }()
	classes, libraries := t.TempDir(), nodes.Installed("java/rabbitmq-4/lib/*")
	compile := exec.Command("javac", "-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC", "-proc:none",
		"-d", classes, "-cp", libraries, "java/Scenarios.java", filepath.Join("java", class+".java"))
	if output, err := compile.CombinedOutput(); err != nil {
		t.Fatalf("javac: %v\n%s", err, output)
	}
	runProgram(t, v, "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classes+":"+libraries, class)
}

// controlHandler serves the requests with which a program causes failures.
func controlHandler(t *testing.T, v vhost) http.Handler {
	mux := http.NewServeMux()
	for action, do := range map[string]func(n int) error{
		"close": v.closeConnections,
		"kill": func(node int) error {
			v.processes[node].Signal(syscall.SIGKILL)
			v.processes[node].Wait(t.Context())
			return nil
		},
		"start": func(node int) error { return errors.Join(v.processes[node].Start(), v.awaitHealthy()) },
	} {
		mux.HandleFunc("/"+action+"/{n}", func(w http.ResponseWriter, r *http.Request) {
			n, _ := strconv.Atoi(r.PathValue("n"))
			if err := do(n); err != nil {
				t.Errorf("%s: %v", r.URL.Path, err)
				http.Error(w, err.Error(), http.StatusInternalServerError)
			}
		})
	}
	return mux
}

// runProgram runs a program with the environment that doc.go describes, and reports its scenarios as subtests.
func runProgram(t *testing.T, v vhost, command ...string) {
	control := httptest.NewServer(controlHandler(t, v))
	defer control.Close()

	ctx, cancel := context.WithTimeout(t.Context(), 4*timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = append(os.Environ(), "HOSTS="+strings.Join(v.hosts, ","), "VHOST="+v.name, "CA_FILE="+v.certFile,
		"TOKEN_URL="+v.provider.TokenURL, "CLIENT_SECRET="+provider.Secret,
		fmt.Sprint("TOKEN_SECONDS=", int(v.tokenValidity/time.Second)), "CONTROL_URL="+control.URL)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	output, err := cmd.Output()

	reported := 0
	for line := range strings.Lines(string(output)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || fields[0] != "PASS" && fields[0] != "FAIL" {
			continue
		}
		reported++
		t.Run(fields[1], func(t *testing.T) {
			if fields[0] == "FAIL" {
				t.Error(strings.Join(fields[2:], " "))
			}
		})
	}
	if err != nil || reported == 0 || t.Failed() {
		t.Errorf("the program reported %d scenarios and ended with error %v:\n%s", reported, err, tail(stderr.String()))
	}
}
