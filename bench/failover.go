package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// failoverRun measures one workload at one size on one broker.
type failoverRun struct {
	*cluster
	workload *failoverWorkload
	size     int
	victim   int // index of the node that is killed
	probes   []*gapProbe
	closers  []func()
}

// failoverMain is bench/run failover.
func failoverMain(ctx context.Context, o *options, args []string) (failed error) {
	f := flag.NewFlagSet("failover", flag.ExitOnError)
	var sizes []int
	f.Func("n", "comma-separated sizes (default: 0 and the workload's own)", func(list string) error {
		for text := range strings.SplitSeq(list, ",") {
			n, err := strconv.ParseUint(text, 10, 31)
			if err != nil {
				return err
			}
			sizes = append(sizes, int(n))
		}
		return nil
	})
	f.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: bench/run failover [-n SIZES] WORKLOAD...\n"+
			"Fills three nodes, kills one and restarts it. Reports memory, elections, the waits of clients and the longest step.")
		f.PrintDefaults()
		for _, w := range failoverWorkloads {
			fmt.Fprintf(os.Stderr, "  %-11s %d %s\n", w.name, w.size, w.what)
		}
	}
	if err := f.Parse(args); err != nil {
		return err
	}
	chosen, err := chooseFailoverWorkloads(f.Args())
	if err != nil {
		return err
	}
	fmt.Printf("%s, %s, three nodes\n", machine(), time.Now().UTC().Format(time.RFC3339))
	for _, w := range chosen {
		if o.only != "peer" {
			failed = errors.Join(failed, w.measure(ctx, o, true, sizes))
		}
		if o.only != "trine" && w.peer != "" {
			failed = errors.Join(failed, w.measure(ctx, o, false, sizes))
		}
	}
	return failed
}

func chooseFailoverWorkloads(names []string) (chosen []*failoverWorkload, err error) {
	if len(names) == 0 {
		return failoverWorkloads, nil
	}
	for _, name := range names {
		i := slices.IndexFunc(failoverWorkloads, func(w *failoverWorkload) bool { return w.name == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown workload %q; see bench/run failover -help", name)
		}
		chosen = append(chosen, failoverWorkloads[i])
	}
	return chosen, nil
}

// measure runs the workload on a new cluster for each size, until one fails.
func (w *failoverWorkload) measure(ctx context.Context, o *options, trine bool, sizes []int) error {
	broker, largest := "Trine", w.size
	if !trine {
		broker, largest = peerNames[w.peer], w.peerSize
	}
	if sizes == nil {
		sizes = []int{0, largest}
	}
	for _, size := range sizes {
		fmt.Printf("\n%s, %d %s\n", broker, size, w.what)
		r := failoverRun{workload: w, size: size, cluster: &cluster{o: o, trine: trine, log: "info", pprof: true,
			row: &row{name: fmt.Sprintf("failover-%s-%d", w.name, size), peer: w.peer, version: defaultVersions[w.peer], nodes: 3}}}
		if w.configure != nil {
			w.configure(r.cluster)
		}
		err := r.run(ctx)
		if err != nil {
			fmt.Println("  failed:", err)
			return fmt.Errorf("%s, %s, size %d: %w", broker, w.name, size, err)
		}
	}
	return nil
}

func (r *failoverRun) run(ctx context.Context) error {
	if _, err := r.start(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		r.stop()
		for _, closer := range r.closers {
			closer()
		}
	}()
	if err := r.populate(ctx); err != nil {
		return fmt.Errorf("fill: %w", err)
	}
	if err := r.chooseVictim(ctx); err != nil {
		return err
	}
	r.workload.probe(ctx, r)
	if err := r.awaitProbes(ctx); err != nil {
		return err
	}
	survivors := []int{r.survivor(), (r.victim + 2) % 3}
	if err := r.phase(ctx, "kill", survivors, r.killVictim); err != nil {
		return err
	}
	return r.phase(ctx, "restart", survivors, r.restartVictim)
}

func (r *failoverRun) survivor() int { return (r.victim + 1) % 3 }

// populate creates the workload's state, and prints its memory. It traces the last part, which has the largest checkpoints.
func (r *failoverRun) populate(ctx context.Context) error {
	const idleCheckpoint = 6 * time.Second
	fill, err := r.workload.prepare(ctx, r)
	if err != nil {
		return err
	}
	empty, err := r.memoryPerNode(ctx)
	if err != nil || r.size == 0 {
		return err
	}
	began, untraced := time.Now(), r.size-r.size/50
	if err := fill(0, untraced); err != nil {
		return err
	}
	err = r.phase(ctx, "fill", []int{0, 1, 2}, func(ctx context.Context, p *failoverPhase) error {
		err := fill(untraced, r.size)
		p.note("%.0f s", time.Since(began).Seconds())
		return cmp.Or(err, pause(ctx, idleCheckpoint))
	})
	if err != nil {
		return err
	}
	r.settle(ctx)
	full, err := r.memoryPerNode(ctx)
	fmt.Printf("  memory per node: RSS %.0f MiB (empty: %.0f)", full.rss, empty.rss)
	if r.trine {
		fmt.Printf("; live heap %.1f MiB, or %.1f bytes each", full.heap, (full.heap-empty.heap)*(1<<20)/float64(r.size))
	}
	fmt.Println()
	return err
}

func (r *failoverRun) memoryPerNode(ctx context.Context) (held, error) {
	if !r.trine {
		rss, _ := memory(r.pids())
		return held{rss: rss / 3}, nil
	}
	if _, err := r.holds(ctx, "filled"); err != nil { // the first collection only ages the contents of each sync.Pool
		return held{}, err
	}
	return r.holds(ctx, "filled")
}

// chooseVictim selects the leader of the backlog, if there is one. RabbitMQ places it on the first node.
func (r *failoverRun) chooseVictim(ctx context.Context) error {
	if !r.trine {
		return nil
	}
	all, err := epochs(ctx)
	for name, l := range all {
		if strings.Contains(name, backlogName) && l.Leader > 0 {
			r.victim = l.Leader - 1
		}
	}
	return err
}

func (r *failoverRun) killVictim(ctx context.Context, _ *failoverPhase) error {
	if r.trine {
		r.nodes[r.victim : r.victim+1].Kill()
	} else if _, err := r.script(ctx, "kill", strconv.Itoa(r.victim+1)); err != nil {
		return err
	}
	return pause(ctx, r.o.span)
}

func (r *failoverRun) restartVictim(ctx context.Context, p *failoverPhase) error {
	began := time.Now()
	if !r.trine {
		_, err := r.script(ctx, "start", strconv.Itoa(r.victim+1))
		p.note("ready after %.1f s", time.Since(began).Seconds())
		return err
	}
	if err := r.nodes[r.victim].Start(); err != nil {
		return err
	}
	err := waitFor(ctx, ledMax, 5*time.Millisecond, func(context.Context) (bool, error) {
		return reach(trineHost(r.victim)+":6060") == nil, nil
	})
	if err := cmp.Or(err, p.trace(r.victim), r.nodes.WaitReady(ctx, ledMax)); err != nil {
		return err
	}
	p.note("ready after %.1f s", time.Since(began).Seconds())
	err = waitFor(ctx, ledMax, pollPauseMax, func(ctx context.Context) (bool, error) {
		return fetchInto(ctx, "http://"+trineHost(r.victim)+":15672/readyz?replicas=in-sync", io.Discard) == nil, nil
	})
	p.note("in sync after %.1f s", time.Since(began).Seconds())
	err = cmp.Or(err, pause(ctx, time.Second))
	p.note("read %.1f MiB", bytesRead(r.nodes[r.victim].PID())/(1<<20))
	return err
}
