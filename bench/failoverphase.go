package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// gapProbe repeats one operation of a client, and records the longest time without a success.
type gapProbe struct {
	name string

	mu      sync.Mutex
	last    time.Time
	longest time.Duration
	err     error
}

// startProbe repeats an operation with pauses until ctx ends. Probes with the same name are reported together.
func (r *failoverRun) startProbe(ctx context.Context, name string, interval time.Duration, operation func() error) {
	p := &gapProbe{name: name, last: time.Now()}
	r.probes = append(r.probes, p)
	go func() {
		for pause(ctx, interval) == nil {
			err := operation()
			p.mu.Lock()
			p.err = err
			if err == nil {
				p.longest, p.last = max(p.longest, time.Since(p.last)), time.Now()
			}
			p.mu.Unlock()
		}
	}()
}

// awaitProbes waits for the next success of each probe.
func (r *failoverRun) awaitProbes(ctx context.Context) error {
	began := time.Now()
	for _, p := range r.probes {
		var cause error
		err := waitFor(ctx, 2*time.Minute, 10*time.Millisecond, func(context.Context) (bool, error) {
			p.mu.Lock()
			defer p.mu.Unlock()
			cause = p.err
			return p.last.After(began), nil
		})
		if err != nil {
			return fmt.Errorf("wait for %s: %w", p.name, cmp.Or(cause, err))
		}
	}
	return nil
}

// takeGaps returns the longest gaps since the previous call, by the names of the probes.
func (r *failoverRun) takeGaps() map[string]time.Duration {
	gaps := map[string]time.Duration{}
	for _, p := range r.probes {
		p.mu.Lock()
		gaps[p.name], p.longest = max(gaps[p.name], p.longest), 0
		p.mu.Unlock()
	}
	return gaps
}

// failoverPhase collects the results of one part of a failoverRun.
type failoverPhase struct {
	run    *failoverRun
	name   string
	traces []*recording
	notes  []string
}

func (p *failoverPhase) note(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

// trace starts execution traces of Trine's nodes.
func (p *failoverPhase) trace(nodes ...int) error {
	dir := cmp.Or(p.run.o.profile, p.run.dir)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, i := range nodes {
		name := fmt.Sprintf("%s-%s-node%d.trace", p.run.row.name, p.name, i+1)
		recording, err := startRecording(trineHost(i), "trace", filepath.Join(dir, name))
		if err != nil {
			return err
		}
		p.traces = append(p.traces, recording)
	}
	return nil
}

// phase performs an action while it observes the probes and some nodes, and prints one line of results.
func (r *failoverRun) phase(ctx context.Context, name string, nodes []int, action func(context.Context, *failoverPhase) error) (err error) {
	p := &failoverPhase{run: r, name: name}
	defer func() {
		for _, t := range p.traces {
			t.conn.Close()
		}
	}()
	var before map[string]leadership
	if r.trine {
		before, err = epochsAt(ctx, r.survivor())
		err = cmp.Or(err, p.trace(nodes...))
	}
	if err != nil {
		return err
	}
	stopProfile := func() {}
	if r.trine {
		stopProfile = r.profilePhase(name)
	}
	defer stopProfile()
	time.Sleep(500 * time.Millisecond) // the start of a trace pauses the node, which must not count
	verdicts := r.falseVerdicts()
	r.takeGaps()
	err = action(ctx, p)
	if err == nil {
		err = r.awaitProbes(ctx)
	}
	gaps := r.takeGaps()
	for _, probe := range slices.Sorted(maps.Keys(gaps)) {
		p.note("%s waited %.0f ms", probe, ms(gaps[probe]))
	}
	if err == nil && r.trine {
		p.note("%d false failure verdicts", r.falseVerdicts()-verdicts)
		err = p.noteNodes(ctx, before)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	fmt.Printf("  %s: %s\n", name, strings.Join(p.notes, "; "))
	return nil
}

// noteNodes ends the traces, and notes the elections and the longest step.
func (p *failoverPhase) noteNodes(ctx context.Context, before map[string]leadership) error {
	for _, t := range p.traces {
		if err := t.stop(); err != nil {
			return err
		}
	}
	after, err := epochsAt(ctx, p.run.survivor())
	if err != nil {
		return err
	}
	total, most := 0, 0
	for name, was := range before {
		elections := max(0, after[name].Epoch-was.Epoch)
		total, most = total+elections, max(most, elections)
	}
	p.note("%d elections, at most %d per stream", total, most)
	var longest time.Duration
	for _, t := range p.traces {
		step, err := longestStep(t.path)
		if err != nil {
			return fmt.Errorf("read trace %s: %w", t.path, err)
		}
		longest = max(longest, step)
	}
	p.note("longest step %.1f ms", ms(longest))
	return nil
}

// falseVerdicts counts how often Trine's nodes have declared a node failed whose process had not ended.
func (r *failoverRun) falseVerdicts() (count int) {
	for i := range r.nodes {
		log, _ := os.ReadFile(filepath.Join(r.dir, trineHost(i)+".log")) // a node that has started has one
		for line := range strings.Lines(string(log)) {
			if strings.Contains(line, "node declared failed") && strings.Contains(line, "gone=false") {
				count++
			}
		}
	}
	return count
}
