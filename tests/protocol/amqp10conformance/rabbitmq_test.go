//go:build full

package amqp10conformance

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

var record = flag.Bool("record", false, "rewrite RabbitMQ's answers in testdata")

// quietPeriod is how long the recorder waits for further frames after each step.
const quietPeriod = 300 * time.Millisecond

func TestRabbitMQMatchesTheRecording(t *testing.T) {
	t.Run("shared", func(t *testing.T) { runRabbitMQ(t, loadTranscripts(t, sharedTranscripts), 1) })
	t.Run("failure", func(t *testing.T) { runRabbitMQ(t, loadTranscripts(t, failureTranscript), 3) })
}

func runRabbitMQ(t *testing.T, files []*transcript, size int) {
	c := startRabbitMQ(t, size)
	forEachScenario(t, files, func(t *testing.T, file *transcript, s *scenario) {
		r := newRun(t, c, s.name)
		for _, step := range s.steps {
			if *record {
				r.record(file, step)
			} else {
				r.replay(file, step, step.rabbitMQ)
				r.awaitSilence()
			}
		}
	})
	if *record && !t.Failed() {
		for _, file := range files {
			check(os.WriteFile(file.path, []byte(file.String()), 0o644))
		}
	}
}

func startRabbitMQ(t *testing.T, size int) cluster {
	script := func(args ...string) {
		if out, err := exec.Command("../../../bench/peers/rabbitmq/rabbitmq", args...).CombinedOutput(); err != nil {
			t.Fatalf("rabbitmq %v: %v: %s", args, err, out)
		}
	}
	// The broker gets its own directory, so that the test does not affect a cluster that is in use.
	dir, installation := t.TempDir(), filepath.Join(cmp.Or(os.Getenv("PEERS_DIR"), "/tmp/trine-peers"), "rabbitmq/sid")
	check(os.Mkdir(filepath.Join(dir, "rabbitmq"), 0o755))
	check(os.Symlink(installation, filepath.Join(dir, "rabbitmq/sid")))
	t.Setenv("PEERS_DIR", dir)
	conf := filepath.Join(dir, "extra.conf")
	check(os.WriteFile(conf, []byte("deprecated_features.permit.amqp_address_v1 = true\n"), 0o644))
	t.Setenv("RABBITMQ_EXTRA_CONF", conf)
	t.Cleanup(func() { script("clean") })
	script("start", "-v", "4.3", "-n", fmt.Sprint(size))
	hosts := []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}
	return cluster{hosts[:size], func(number int) { script("kill", fmt.Sprint(number)) }}
}

func (r *run) awaitSilence() {
	for r.handleEvent(quietPeriod) {
	}
}

func (r *run) record(file *transcript, s *step) {
	defer r.failOnPanic(file, s)
	lines := r.execute(s.command)
	r.await(func() bool { return len(r.output) >= lines })
	r.awaitSilence()
	s.rabbitMQ = r.takeOutput()
}

func (file *transcript) String() string {
	var b strings.Builder
	write := func(marker string, lines ...string) {
		for _, line := range lines {
			fmt.Fprintln(&b, marker+line)
		}
	}
	for _, s := range file.scenarios {
		write("\n== ", s.name)
		for _, step := range s.steps {
			write("", step.comments...)
			write("", step.command)
			write("< ", step.rabbitMQ...)
			if step.reason != "" {
				write("! ", step.reason)
				write("~ ", step.trine...)
			}
		}
	}
	return strings.TrimPrefix(b.String(), "\n")
}
