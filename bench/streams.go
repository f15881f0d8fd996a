package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// scale is the measurement of many streams: three nodes of Trine, streams of one kind
// at a time, nobody who uses them.
type scale struct {
	o       *options
	kinds   []string
	streams int
	rest    time.Duration // until streams that were made are at rest
	span    time.Duration // in which the CPU is counted
	spread  bool
	steps   bool          // trace the nodes to find their longest step
	timeout time.Duration // the cluster's failure timeout; 0 leaves the default
	keep    string        // directory that keeps the data for the next run
}

// level is the cluster at rest with so many streams.
type level struct {
	streams      int
	created, led time.Duration // to make what was added, and until all is led
	rss, heap    float64       // MiB, of the mean node
	perStream    float64       // KiB of RSS a stream and node, above the empty cluster
	cpu          float64       // of one core, all nodes
	switches     float64       // context switches a second, all nodes
	load         float64
}

// streamsMain is bench/run streams.
func streamsMain(ctx context.Context, o *options, args []string) error {
	s := scale{o: o}
	var kinds string
	f := flag.NewFlagSet("streams", flag.ExitOnError)
	f.StringVar(&kinds, "kinds", "insync,majority,quorum", "comma-separated stream types: "+strings.Join(streamKinds(), ", "))
	f.IntVar(&s.streams, "n", 10_000, "number of streams; a tenth of them is measured first")
	f.DurationVar(&s.rest, "rest", 40*time.Second, "time after which new streams are considered idle")
	f.DurationVar(&s.span, "span", 20*time.Second, "duration of the CPU measurement")
	f.BoolVar(&s.spread, "spread", false, "spread leaders across all nodes instead of placing them on the node that is killed")
	f.BoolVar(&s.steps, "steps", false, "report the longest step of an event loop, which slows the nodes down")
	f.StringVar(&s.keep, "keep", "", "directory that keeps the data, so that a later run with the same -n skips the creation")
	f.DurationVar(&s.timeout, "failure-timeout", 0, "failure timeout of a new cluster, for a machine that three busy nodes overload")
	f.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: bench/run streams [OPTION]...\n"+
			"Creates many streams on three nodes and measures their idle cost and the time of status, metrics and console\n"+
			"requests. Then kills a leader node, and times the failover and the node's restart, and sets a policy for all queues.")
		f.PrintDefaults()
	}
	if err := f.Parse(args); err != nil {
		return err
	}
	for k := range strings.SplitSeq(kinds, ",") {
		if !slices.Contains(streamKinds(), k) {
			return fmt.Errorf("unknown stream type %q (use %s)", k, strings.Join(streamKinds(), ", "))
		}
		s.kinds = append(s.kinds, k)
	}
	fmt.Printf("%s, %s, three nodes, %d streams in each run\n", machine(),
		time.Now().UTC().Format(time.RFC3339), s.streams)
	var failed error
	for _, k := range s.kinds {
		if err := s.measure(ctx, k); err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", k, err))
			fmt.Println(k+":", err)
		}
	}
	return failed
}

func (s *scale) measure(ctx context.Context, kind string) error {
	c := &cluster{o: s.o, row: &row{name: "streams-" + kind, nodes: 3}, trine: true, log: "warn", pprof: s.steps}
	defer c.kill()
	c.dir = filepath.Join(cmp.Or(s.keep, s.o.work), fmt.Sprintf("%s-%d", c.row.name, s.streams))
	c.addresses()
	if s.keep == "" {
		defer c.stop()
	}
	setUp := s.create
	if _, err := os.Stat(filepath.Join(c.dir, completeFile)); err == nil && s.keep != "" {
		setUp = s.reopen
	}
	levels, err := setUp(ctx, c, kind)
	if err != nil {
		return err
	}
	s.print(kind, levels)
	if err := c.timeRequests(ctx); err != nil {
		return err
	}
	if kind == "classic" {
		return nil // its one copy waits for its node
	}
	err = s.observe(c, "failover", func() error {
		moved, err := s.kill(ctx, c)
		if err == nil {
			fmt.Printf("%d leaders failed over after SIGKILL: first after %.0f ms, half after %.0f ms, all after %.0f ms\n",
				moved.streams, ms(moved.first), ms(moved.half), ms(moved.all))
		}
		return err
	})
	if err != nil {
		return err
	}
	err = s.observe(c, "restart", func() error { return c.timeRestart(ctx) })
	if err != nil || kind != "quorum" && kind != "mixed" {
		return err
	}
	return s.observe(c, "policy", func() error { // the limit differs from that of an earlier run with -keep
		return c.policy(ctx, fmt.Sprintf(`{"pattern":"^many","definition":{"max-length":%d},"apply-to":"queues"}`, time.Now().Unix()))
	})
}

// observe runs a phase, and prints its effects until the end of the following span. It does not trace the first node.
func (s *scale) observe(c *cluster, phase string, run func() error) error {
	dir := cmp.Or(s.o.profile, c.dir)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	var traces []*recording
	for i := 1; s.steps && i < len(c.nodes); i++ {
		path := filepath.Join(dir, fmt.Sprintf("%s-%s-node%d.trace", c.row.name, phase, i+1))
		r, err := startRecording(trineHost(i), "trace", path)
		if err != nil {
			return err
		}
		defer r.conn.Close()
		traces = append(traces, r)
	}
	before, err := c.failureVerdicts()
	if err != nil {
		return err
	}
	if err := run(); err != nil {
		return err
	}
	stopProfile, used := c.profilePhase("after-"+phase), cpu(c.pids())
	time.Sleep(s.span)
	used = cpu(c.pids()) - used
	stopProfile()
	after, err := c.failureVerdicts()
	if err != nil {
		return err
	}
	fmt.Printf("%s: %d failure verdicts; %.1f s of CPU time in the next %v\n", phase, after-before, used.Seconds(), s.span)
	for _, r := range traces { // reading one trace would disturb the others
		if err := r.stop(); err != nil {
			return err
		}
	}
	for i, r := range traces {
		longest, err := longestStep(r.path)
		if err != nil {
			return err
		}
		fmt.Printf("%s: the longest step of node %d took %.0f ms\n", phase, i+2, ms(longest))
	}
	return nil
}

// failureVerdicts returns how often the last node has logged the failure of any node. A kill causes one verdict.
func (c *cluster) failureVerdicts() (int, error) {
	log, err := os.ReadFile(c.nodes[len(c.nodes)-1].Log)
	return strings.Count(string(log), "declared failed"), err
}

// completeFile marks a data directory in which all streams have been created.
const completeFile = "complete"

// create starts an empty cluster, and measures it without streams, with a tenth of them, and with all.
func (s *scale) create(ctx context.Context, c *cluster, kind string) (levels []level, err error) {
	if err := os.RemoveAll(c.dir); err != nil {
		return nil, err
	}
	if err := c.startTrine(ctx); err != nil {
		return nil, err
	}
	if err := c.setFailureTimeout(ctx, s.timeout); err != nil {
		return nil, err
	}
	for _, n := range []int{0, s.streams / 10, s.streams} {
		l, err := s.fill(ctx, c, kind, levels, n)
		if err != nil {
			return nil, fmt.Errorf("%d streams: %w", n, err)
		}
		levels = append(levels, l)
		fmt.Fprintf(os.Stderr, "%s: %d streams: created in %.2f s, all leaders ready %.2f s later\n", kind, n,
			l.created.Seconds(), l.led.Seconds())
	}
	return levels, os.WriteFile(filepath.Join(c.dir, completeFile), nil, 0o600)
}

// setFailureTimeout sets the cluster's failure timeout, unless it is 0.
func (c *cluster) setFailureTimeout(ctx context.Context, timeout time.Duration) error {
	if timeout == 0 {
		return nil
	}
	set := exec.CommandContext(ctx, c.o.trine, "cluster", "failure-timeout", timeout.String(), "--http", trineHost(0)+":15672")
	if out, err := set.CombinedOutput(); err != nil {
		return fmt.Errorf("set the failure timeout: %w: %s", err, out)
	}
	return nil
}

// reopen starts all nodes on the data of an earlier run, and measures the idle cluster.
func (s *scale) reopen(ctx context.Context, c *cluster, _ string) ([]level, error) {
	stopProfile := c.profilePhase("start")
	defer stopProfile()
	began := time.Now()
	if err := c.startTrine(ctx); err != nil {
		return nil, err
	}
	ready := time.Since(began)
	if err := c.awaitLed(ctx, s.streams, 0, nil); err != nil {
		return nil, err
	}
	l := level{streams: s.streams, led: time.Since(began)}
	fmt.Printf("all nodes started: ready after %.1f s, all leaders ready after %.1f s\n", ready.Seconds(), l.led.Seconds())
	stopProfile()
	err := s.measureIdle(ctx, c, &l)
	return []level{l}, err
}

// fill makes streams until there are n, waits until all are led and at rest, and
// measures what they cost.
func (s *scale) fill(ctx context.Context, c *cluster, kind string, before []level, n int) (l level, err error) {
	l.streams = n
	has := 0
	if k := len(before); k > 0 {
		has = before[k-1].streams
	}
	if n > has {
		base, err := c.counted(ctx)
		if err != nil {
			return l, err
		}
		stopProfile := c.profilePhase(fmt.Sprint("create", n))
		defer stopProfile()
		began := time.Now()
		if err := c.makeStreams(ctx, kind, has, n, s.spread); err != nil {
			return l, err
		}
		l.created, began = time.Since(began), time.Now()
		if err := c.awaitLed(ctx, base.streams+n-has, 0, nil); err != nil {
			return l, err
		}
		l.led = time.Since(began)
		stopProfile()
	}
	err = s.measureIdle(ctx, c, &l)
	if n > 0 && len(before) > 0 {
		l.perStream = (l.rss - before[0].rss) * 1024 / float64(n)
	}
	return l, err
}

// measureIdle waits until the cluster is idle, and stores its CPU and memory usage in l.
func (s *scale) measureIdle(ctx context.Context, c *cluster, l *level) error {
	time.Sleep(s.rest)
	defer c.profilePhase(fmt.Sprint("idle", l.streams))()
	pids := c.pids()
	cpuBefore, switched, began := cpu(pids), switches(pids), time.Now()
	time.Sleep(s.span)
	took := time.Since(began).Seconds()
	l.cpu = (cpu(pids) - cpuBefore).Seconds() / took
	l.switches = float64(switches(pids)-switched) / took
	now, _ := memory(pids)
	l.rss = now / float64(len(pids))
	at, err := c.counted(ctx)
	if err != nil {
		return err
	}
	l.heap = at.heap / 3
	l.load = loadAverage()
	return nil
}

// moves is how long leaderships were on their way.
type moves struct {
	streams     int // that the killed node led
	first, half time.Duration
	all         time.Duration
}

// kill ends the first node at once and waits until the others lead all.
func (s *scale) kill(ctx context.Context, c *cluster) (m moves, err error) {
	at, err := c.counted(ctx)
	if err != nil {
		return m, err
	}
	m.streams = at.ledBy[0]
	kept := at.streams - m.streams
	// The survivors cache most of their answers, so asking now keeps that work out of the failover.
	if err := c.awaitLed(ctx, at.streams, 0, nil); err != nil {
		return m, err
	}
	time.Sleep(time.Second)
	began := time.Now()
	c.nodes[:1].Kill()
	defer c.profilePhase("failover")()
	err = c.awaitLed(ctx, at.streams, 1, func(led int) {
		if led > kept && m.first == 0 {
			m.first = time.Since(began)
		}
		if led >= kept+m.streams/2 && m.half == 0 {
			m.half = time.Since(began)
		}
	})
	m.all = time.Since(began)
	return m, err
}

func (s *scale) print(kind string, ls []level) {
	t := tabwriter.NewWriter(os.Stdout, 0, 4, 1, ' ', 0)
	fmt.Fprintf(t, "\n| %s\t| created in\t| leaders ready\t| RSS per node\t| live heap\t| RSS per stream\t| idle CPU\t| switches\t| load\t|\n", kind)
	fmt.Fprintln(t, "|---\t|---\t|---\t|---\t|---\t|---\t|---\t|---\t|---\t|")
	for _, l := range ls {
		per := "-"
		if l.perStream > 0 {
			per = fmt.Sprintf("%.2f KiB", l.perStream)
		}
		fmt.Fprintf(t, "| %d\t| %.2f s\t| %.2f s\t| %.1f MiB\t| %.1f MiB\t| %s\t| %.2f %%\t| %.0f/s\t| %.1f\t|\n", l.streams,
			l.created.Seconds(), l.led.Seconds(), l.rss, l.heap, per, 100*l.cpu, l.switches, l.load)
	}
	t.Flush()
}

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
