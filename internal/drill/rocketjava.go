package drill

import (
	"bufio"
	"context"
	_ "embed" // the Java program
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"trine/internal/launch"
)

//go:embed java/RocketLoader.java
var rocketLoader []byte

// javaReaders are the loader's consumers: one with the client's defaults, one that asks
// the NameServers for routes every second instead of every 30 s.
var javaReaders = []string{liveConsumer, "quick"}

// javaLoad is RocketMQ's Java client as it is, in a process of its own that does what it is
// told by lines: see java/RocketLoader.java. Topics and groups are made as rocketLoad does.
type javaLoad struct {
	rocketLoad
	dir   string
	cmd   *exec.Cmd
	in    io.WriteCloser
	ready chan struct{}
	ended chan struct{} // it will say no more
	open  atomic.Int64  // messages without an outcome

	speak sync.Mutex // one line at a time; never held by who listens, or both would wait
}

func (j *javaLoad) prepare(ctx context.Context, p *plan) error {
	if err := j.arrange(ctx, p); err != nil {
		return err
	}
	p.ledger.Readers(javaReaders...)
	if err := j.start(); err != nil {
		return fmt.Errorf("start RocketMQ's Java client: %w", err)
	}
	return j.await(ctx)
}

// javaLibraries is where tests/install puts the client.
func javaLibraries() (string, error) {
	cache := os.Getenv("TRINE_TEST_CACHE")
	if cache == "" {
		cache = "/tmp/trine-test-cache"
	}
	lib := filepath.Join(cache, "java", "lib")
	if found, _ := filepath.Glob(filepath.Join(lib, "rocketmq-client-*.jar")); len(found) == 0 {
		return "", fmt.Errorf("client library not found in %s; run tests/install", lib)
	}
	return lib, nil
}

func (j *javaLoad) start() error {
	lib, err := javaLibraries()
	if err != nil {
		return err
	}
	if j.dir, err = os.MkdirTemp("", "trine-java-"); err != nil {
		return err
	}
	source := filepath.Join(j.dir, "RocketLoader.java")
	if err := os.WriteFile(source, rocketLoader, 0o600); err != nil {
		return err
	}
	j.cmd = exec.Command("java", "-Xmx512m", "-Xss256k", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Duser.home="+j.dir,
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=off", "-Drocketmq.client.logUseSlf4j=true",
		"-cp", filepath.Join(lib, "*"), source, strings.Join(j.servers(), ";"), j.topic, j.p.id)
	j.cmd.Stderr = os.Stderr
	if j.in, err = j.cmd.StdinPipe(); err != nil {
		return err
	}
	out, err := j.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	started := make(chan error)
	j.ready, j.ended = make(chan struct{}, 1), make(chan struct{})
	go func() { // ends with the process; close waits
		defer close(j.ended)
		launch.Attach(j.cmd, syscall.SIGKILL)
		started <- j.cmd.Start() // on failure, it closes out
		for lines := bufio.NewScanner(out); lines.Scan(); {
			j.heard(lines.Text())
		}
	}()
	return <-started
}

// await waits until the clients run.
func (j *javaLoad) await(ctx context.Context) error {
	select {
	case <-j.ready:
		return nil
	case <-j.ended:
		return errors.New("the Java client exited")
	case <-ctx.Done():
		return fmt.Errorf("wait for the Java client: %w", ctx.Err())
	}
}

// heard takes a line of the loader's.
func (j *javaLoad) heard(line string) {
	word := strings.SplitN(line, " ", 5)
	switch {
	case line == "ready":
		j.ready <- struct{}{}
	case word[0] == "got" && len(word) == 5:
		j.p.ledger.Came(word[1], []byte(word[4]))
		if offset, err := strconv.ParseInt(word[3], 10, 64); err == nil && word[1] == javaReaders[0] {
			j.p.ledger.Read([]byte(word[4]), word[2], offset, false)
		}
	case (word[0] == "told" || word[0] == "failed") && len(word) == 3:
		seq, err := strconv.ParseInt(word[1], 10, 64)
		switch {
		case err != nil:
			j.p.ledger.Fail(fmt.Errorf("unexpected output from the Java client: %q", line))
			return
		case word[0] == "failed":
			j.p.ledger.Told(0, seq, errors.New(word[2]), false)
		case word[2] == "SEND_OK":
			j.p.ledger.Told(0, seq, nil, false)
		default:
			j.p.ledger.Soft(0, seq, word[2])
		}
		j.open.Add(-1)
	default:
		j.p.ledger.Fail(fmt.Errorf("unexpected output from the Java client: %q", line))
	}
}

// home makes the clients anew that are connected to the broken node, as rocketLoad does.
func (j *javaLoad) home(ctx context.Context) error {
	if j.p.at[0] != j.p.target {
		return nil
	}
	j.say("anew\n")
	return j.await(ctx)
}

// say writes a line; one that has ended is found out by its silence.
func (j *javaLoad) say(line string) {
	j.speak.Lock()
	defer j.speak.Unlock()
	_, _ = io.WriteString(j.in, line)
}

func (j *javaLoad) load(ctx, within context.Context) {
	paced(ctx, j.p.rate, func() {
		seq, body := j.p.ledger.Next(0)
		j.open.Add(1)
		j.say(fmt.Sprintf("send %d %s\n", seq, body))
	})
	for j.open.Load() > 0 && within.Err() == nil {
		sleep(within, 10*time.Millisecond)
	}
}

// drain gives the consumers, which read all the time, the rest of it. What passed them by is
// lost only if a new group cannot read it either.
func (j *javaLoad) drain(ctx context.Context) error {
	quiet(ctx, j.p.ledger, 1500*time.Millisecond)
	if j.p.ledger.Missing() == 0 {
		return nil
	}
	return j.rocketLoad.drain(ctx)
}

func (j *javaLoad) close() {
	if j.cmd != nil && j.cmd.Process != nil {
		j.in.Close()
		<-j.ended
		_ = j.cmd.Wait() // it has said all
	}
	if j.dir != "" {
		os.RemoveAll(j.dir)
	}
}
