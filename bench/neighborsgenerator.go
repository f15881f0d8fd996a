package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"trine/internal/service/tier/s3/s3test"
)

// generatorCommand is the first argument with which this program runs one job of bench/run neighbors.
const generatorCommand = "neighbors-generator"

// generatorSpec is the second argument, in JSON.
type generatorSpec struct {
	Job, Binary, Work string
	Trine             bool
	Span              time.Duration
}

// generator is a process with the lowest priority that runs a job in three phases: the setup, the job itself, and its
// verification. It begins a phase when it reads a line, and ends it with a line that is empty or has an error. Before
// that, it prints the address of its S3 server, if the job has one.
type generator struct {
	cmd    *exec.Cmd
	in     io.WriteCloser
	out    *bufio.Reader
	bucket string
}

func startGenerator(ctx context.Context, spec generatorSpec) (*generator, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	argument, _ := json.Marshal(spec) // never fails
	g := &generator{cmd: exec.CommandContext(ctx, "nice", "-n", "19", program, generatorCommand, string(argument))}
	g.cmd.Stderr = os.Stderr
	g.in, err = g.cmd.StdinPipe()
	out, outErr := g.cmd.StdoutPipe()
	if err = errors.Join(err, outErr); err == nil {
		err = g.cmd.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("start the load generator: %w", err)
	}
	g.out = bufio.NewReader(out)
	if g.bucket, err = g.readLine(); err != nil {
		g.stop()
		return nil, err
	}
	return g, nil
}

func (g *generator) readLine() (string, error) {
	line, err := g.out.ReadString('\n')
	if err != nil {
		return "", fmt.Errorf("the load generator exited or timed out: %w", err)
	}
	return strings.TrimSpace(line), nil
}

// next runs the next phase, and waits for its end.
func (g *generator) next() error {
	if _, err := io.WriteString(g.in, "\n"); err != nil {
		return fmt.Errorf("the load generator exited: %w", err)
	}
	line, err := g.readLine()
	if line != "" {
		return errors.New(line)
	}
	return err
}

func (g *generator) stop() {
	g.in.Close()
	_ = g.cmd.Wait() // next has reported any failure
}

// generatorMain is the generator's side.
func generatorMain(ctx context.Context, _ *options, args []string) error {
	var spec generatorSpec
	if err := json.Unmarshal([]byte(strings.Join(args, " ")), &spec); err != nil {
		return fmt.Errorf("%s is an internal command; use bench/run neighbors: %w", generatorCommand, err)
	}
	chosen, err := chooseNeighborJobs([]string{spec.Job})
	if err != nil {
		return err
	}
	job, o := chosen[0], &options{trine: spec.Binary, work: spec.Work, span: spec.Span}
	r := &jobRun{featureRun: featureRun{cluster: neighborCluster(o, job, spec.Trine)}, span: spec.Span}
	r.addresses()
	endpoint := ""
	if job.bucket {
		dir := filepath.Join(o.work, "bucket")
		if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o750)); err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		if r.bucket, err = s3test.StartInDirectory(dir); err != nil {
			return err
		}
		defer r.bucket.Close()
		endpoint = r.bucket.Endpoint
	}
	fmt.Println(endpoint)
	ctx, cancel := context.WithCancel(ctx)
	begin := make(chan struct{}, 3)
	go func() { // the input also ends if the parent is killed
		defer cancel()
		for in := bufio.NewScanner(os.Stdin); in.Scan(); {
			begin <- struct{}{}
		}
	}()
	var work func(context.Context) error
	for _, phase := range []func() error{
		func() (err error) { work, err = job.setup(ctx, r); return err },
		func() error { return work(ctx) },
		func() error { return r.finish(ctx, job) },
	} {
		select {
		case <-begin:
		case <-ctx.Done():
			return nil
		}
		if err := phase(); err != nil {
			fmt.Println(strings.ReplaceAll(err.Error(), "\n", "; "))
			return nil
		}
		fmt.Println()
	}
	return nil
}

// jobRun is one run of a job, in the generator.
type jobRun struct {
	featureRun
	span   time.Duration
	verify func(context.Context) error // optional; checks the job's effect after the measurement
}

// count returns how many things are due in the span at a rate per second.
func (r *jobRun) count(rate float64) int { return max(int(rate*r.span.Seconds()), 1) }

// finish verifies the job, and removes what it has created on a peer that keeps running.
func (r *jobRun) finish(ctx context.Context, job *neighborJob) error {
	if r.verify != nil {
		if err := r.verify(ctx); err != nil {
			return fmt.Errorf("the job did not take effect: %w", err)
		}
	}
	if !r.trine && !job.restartsPeer {
		for _, do := range slices.Backward(r.cleanups) {
			do()
		}
	}
	return nil
}

// evictData removes the broker's files from the page cache, so that it must read them from the disk.
func (r *jobRun) evictData(ctx context.Context) error {
	dir := r.dir
	if !r.trine {
		dir = filepath.Join(peersDir(), r.row.peer, map[string]string{"kafka": "cluster", "rabbitmq": "run"}[r.row.peer])
	}
	syscall.Sync()
	// With count=0, dd only advises the kernel to drop the whole file. A broker may delete a file in the meantime.
	out, err := exec.CommandContext(ctx, "find", dir, "-ignore_readdir_race", "-type", "f", "-size", "+1M", "-print",
		"-exec", "dd", "if={}", "iflag=nocache", "count=0", "status=none", ";").Output()
	if err == nil && len(out) == 0 {
		err = errors.New("no data files found")
	}
	if err != nil {
		return fmt.Errorf("evict %s from the page cache: %w", dir, err)
	}
	return nil
}

// peersDir returns the directory in which the scripts of bench/peers keep the brokers.
func peersDir() string {
	if dir := os.Getenv("PEERS_DIR"); dir != "" {
		return dir
	}
	return "/tmp/trine-peers"
}
