package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// sampler runs a workload on a running cluster for the warm-up time, and then measures it for c.o.span.
type sampler func(ctx context.Context, c *cluster, warm time.Duration) (measured, error)

// runTimeout is how much longer than planned a run may take before it is abandoned.
const runTimeout = 3 * time.Minute

// measure runs the rows in as many rounds as -comparisons specifies.
func (r *report) measure(ctx context.Context, o *options, rs []*row) {
	for round := range max(o.comparisons, 1) {
		r.measureRound(ctx, o, rs, round)
	}
}

// measureRound makes one comparison for each row, and records each result as soon as it is known. A failed row does
// not stop the others.
func (r *report) measureRound(ctx context.Context, o *options, rs []*row, round int) {
	record := func(out outcome) {
		if ctx.Err() != nil {
			return // the interruption is not the row's result
		}
		out.Round = round
		r.put(out, o.json)
		if out.Done {
			fmt.Fprintln(os.Stderr, time.Now().Format(time.TimeOnly), out.line())
		}
	}
	for _, group := range groupRows(rs) {
		first := group[0]
		switch {
		case ctx.Err() != nil:
			return
		case first.run != nil:
			out, err := first.run(ctx, o, first)
			out.Row, out.What, out.Peer, out.Done = first.name, first.what, first.peer, true
			out.fail(err)
			record(out)
		default:
			newComparison(o, group, record).run(ctx)
		}
	}
}

// groupRows returns groups of rows that can use the same running peer, in the order of their first rows.
func groupRows(rs []*row) (groups [][]*row) {
	for _, r := range rs {
		i := slices.IndexFunc(groups, func(g []*row) bool {
			first := g[0]
			return r.run == nil && first.run == nil &&
				r.peer == first.peer && r.version == first.version && r.nodes == first.nodes && r.layout == first.layout &&
				r.mqtt == first.mqtt
		})
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], r)
	}
	return groups
}

// comparison measures a group of rows. The peer is started and warmed up once for all of them.
type comparison struct {
	o        *options
	rows     []*row
	outcomes []outcome
	record   func(outcome)
	trine    *cluster // nil unless it is running
}

func newComparison(o *options, rs []*row, record func(outcome)) *comparison {
	p := &comparison{o: o, rows: rs, record: record}
	for _, r := range rs {
		out := outcome{Row: r.name, What: r.what, Peer: r.peer}
		if r.sample != nil {
			out.Measure = cmp.Or(r.measure, "p99")
		}
		p.outcomes = append(p.outcomes, out)
	}
	return p
}

// run measures Trine before and after the peer, so that a drift in the machine's speed favors neither.
func (p *comparison) run(ctx context.Context) {
	for i := range p.rows {
		p.measureTrine(ctx, i)
	}
	p.stopTrine()
	if p.o.only != "trine" && ctx.Err() == nil {
		p.measurePeer(ctx)
	}
	for i := range p.rows {
		p.measureTrine(ctx, i)
		p.outcomes[i].Done = true
		p.record(p.outcomes[i])
	}
	p.stopTrine()
}

func (p *comparison) measureTrine(ctx context.Context, i int) {
	if p.o.only == "peer" || ctx.Err() != nil {
		return
	}
	if p.trine == nil {
		c, err := start(ctx, p.o, p.rows[i], true)
		if err != nil {
			p.outcomes[i].fail(fmt.Errorf("start trine: %w", err))
			return
		}
		p.trine = c
	}
	p.measureRow(ctx, p.trine, i)
	if !p.rows[i].keepTrine || p.outcomes[i].Error != "" {
		p.stopTrine()
	}
}

func (p *comparison) stopTrine() {
	if p.trine != nil {
		p.trine.stop()
		p.trine = nil
	}
}

func (p *comparison) measurePeer(ctx context.Context) {
	shared := *p.rows[0]
	for _, r := range p.rows {
		shared.plugins = cmp.Or(shared.plugins, r.plugins)
		shared.tls = shared.tls || r.tls
	}
	c, err := start(ctx, p.o, &shared, false)
	if err != nil {
		for i := range p.outcomes {
			p.outcomes[i].fail(fmt.Errorf("start peer: %w", err))
		}
		return
	}
	defer c.stop()
	for i, r := range p.rows {
		c.warmUpPeer(ctx, r, cmp.Or(p.o.warmPeer, r.warmUp(i == 0)))
	}
	p.repeatUntilWarm(func(i int) { p.measureRow(ctx, c, i) })
}

func (p *comparison) measureRow(ctx context.Context, c *cluster, i int) {
	if ctx.Err() != nil {
		return
	}
	r, out := p.rows[i], &p.outcomes[i]
	if m, err := c.runRow(ctx, r, p.o.warm, p.o.span*time.Duration(max(r.spans, 1))); err != nil {
		out.fail(fmt.Errorf("%s: %w", side(c.trine), err))
	} else {
		out.add(c.trine, m)
	}
	p.record(*out)
}

// runRow makes one measurement. It gives up on a client that hangs; stopping the cluster then ends that client.
func (c *cluster) runRow(ctx context.Context, r *row, warm, span time.Duration) (measured, error) {
	ctx, cancel := context.WithTimeout(ctx, warm+span+runTimeout)
	defer cancel()
	if err := c.reset(ctx); err != nil {
		return measured{}, fmt.Errorf("delete the topics of earlier runs: %w", err)
	}
	o, view := *c.o, *c
	o.span, view.o, view.row = span, &o, r
	sample := r.sample
	if sample == nil {
		sample = sampleLoad
	}
	var m measured
	finished := make(chan error, 1)
	used := spending(c.pids())
	go func() {
		var err error
		m, err = sample(ctx, &view, warm)
		finished <- err
	}()
	select {
	case err := <-finished:
		if m.CPU == 0 { // the sampler did not check for other processes
			var whole measured
			used.until(&whole, 0)
			m.Others = whole.Others
		}
		return m, err
	case <-ctx.Done():
		return measured{}, fmt.Errorf("run did not finish: %w", ctx.Err())
	}
}

// reset keeps the unwritten data of earlier runs from slowing down the next one.
func (c *cluster) reset(ctx context.Context) error {
	defer syscall.Sync()
	if c.trine || c.row.peer != "kafka" {
		return nil
	}
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(c.kafka...))
	if err != nil {
		return err
	}
	defer admin.Close()
	topics, err := admin.ListTopics(ctx)
	if err != nil || len(topics) == 0 {
		return err
	}
	if _, err := admin.DeleteTopics(ctx, topics.Names()...); err != nil {
		return err
	}
	return pause(ctx, time.Second) // Kafka deletes the files in the background
}
