package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"text/tabwriter"
	"time"

	"trine/internal/drill"
)

// standbyCost measures the CPU time that a standby link costs its primary. The sites and the load are those of
// trine drill site-loss, with one node in each site.
type standbyCost struct {
	o          *options
	span, warm time.Duration
	rest       time.Duration
}

// standbyRow is one workload. A rate of 0 means that the streams are idle.
type standbyRow struct {
	name          string
	streams, rate int
}

// siteUsage is the result of one measurement.
type siteUsage struct {
	primary, standby float64 // CPU, in percent of one core
	rate             float64 // acknowledged messages per second
	others           float64 // CPU of other processes, as a share of all cores
}

// fewStreams is the size of the idle row that shows what a link costs regardless of the number of streams.
const fewStreams = 6

// standbyMain is bench/run standby.
func standbyMain(ctx context.Context, o *options, args []string) error {
	b := standbyCost{o: o}
	load, idle := standbyRow{name: "load"}, standbyRow{name: "idle"}
	f := flag.NewFlagSet("standby", flag.ExitOnError)
	f.IntVar(&load.streams, "n", 1000, "number of queues and partitions under load; 0 omits this row")
	f.IntVar(&load.rate, "rate", 10_000, "total messages per second")
	f.IntVar(&idle.streams, "idle", 10_000, "number of idle queues and partitions; 0 omits the idle rows")
	f.DurationVar(&b.span, "for", 20*time.Second, "duration of each measurement")
	f.DurationVar(&b.warm, "settle", 5*time.Second, "warm-up time under load")
	f.DurationVar(&b.rest, "rest", 40*time.Second, "time after which new streams are considered idle")
	f.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: bench/run standby [OPTION]...\n"+
			"Measures the CPU usage of a primary with and without a standby link, under load and with idle streams.")
		f.PrintDefaults()
	}
	if err := f.Parse(args); err != nil {
		return err
	}
	var rows []standbyRow
	if load.streams != 0 {
		if load.rate < load.streams {
			return fmt.Errorf("invalid -rate %d: it must be at least -n (%d)", load.rate, load.streams)
		}
		rows = append(rows, load)
	}
	if idle.streams != 0 {
		rows = append(rows, standbyRow{name: "idle-few", streams: fewStreams}, idle)
	}
	fmt.Printf("%s, %s, load %.1f; CPU in percent of one core\n", machine(), time.Now().UTC().Format(time.RFC3339), loadAverage())
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer table.Flush()
	fmt.Fprintln(table, "row\tstreams\tmessages/s\tno link\twith link\tincrease\tstandby\tother processes")
	for _, r := range rows {
		alone, linked, err := b.compare(ctx, r)
		if err != nil {
			return fmt.Errorf("%s: %w", r.name, err)
		}
		increase := fmt.Sprintf("%+.2f points", linked.primary-alone.primary)
		if r.rate > 0 {
			increase = fmt.Sprintf("%+.0f %% per message", 100*(linked.primary/linked.rate/(alone.primary/alone.rate)-1))
		}
		fmt.Fprintf(table, "%s\t%d\t%.0f, %.0f\t%.2f\t%.2f\t%s\t%.2f\t%.0f %%\n", r.name, r.streams, alone.rate, linked.rate,
			alone.primary, linked.primary, increase, linked.standby, 100*max(alone.others, linked.others))
	}
	return nil
}

// compare returns the mean usage without and with a link. The order of the runs cancels a drift of the machine.
func (b *standbyCost) compare(ctx context.Context, r standbyRow) (alone, linked siteUsage, err error) {
	order := []bool{false, true, true, false}
	if r.rate == 0 {
		order = order[:2] // idle runs take long, and are too small to be affected
	}
	for _, link := range order {
		u, err := b.measure(ctx, r, link)
		if err != nil {
			return alone, linked, err
		}
		fmt.Fprintf(os.Stderr, "%s, link %v: primary %.2f %%, standby %.2f %%, %.0f messages/s\n", r.name, link,
			u.primary, u.standby, u.rate)
		mean, runs := &alone, float64(len(order)/2)
		if link {
			mean = &linked
		}
		*mean = siteUsage{mean.primary + u.primary/runs, mean.standby + u.standby/runs, mean.rate + u.rate/runs,
			max(mean.others, u.others)}
	}
	return alone, linked, nil
}

// measure starts two empty sites, and measures them once.
func (b *standbyCost) measure(ctx context.Context, r standbyRow, link bool) (u siteUsage, err error) {
	dir := filepath.Join(b.o.work, "standby")
	if err := os.RemoveAll(dir); err != nil {
		return u, err
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return u, err
	}
	defer os.RemoveAll(dir)
	sites, err := drill.StartSites(ctx, drill.SiteOptions{Program: b.o.trine, Address: "127.0.51.0", Profile: b.o.profile != "",
		Nodes: 1, Streams: r.streams, Rate: r.rate, RoundTrip: 50 * time.Millisecond}, dir)
	if err != nil {
		return u, err
	}
	defer sites.Close()
	load, err := sites.CreateStreams(ctx)
	if err != nil {
		return u, err
	}
	defer load.Close()
	if link {
		err = sites.Link(ctx)
	} else {
		sites.StopStandby()
	}
	settle := b.rest
	if err == nil && r.rate > 0 {
		err, settle = load.Start(ctx), b.warm
	}
	if err == nil {
		err = pause(ctx, settle)
	}
	if err != nil {
		return u, err
	}
	defer b.profiles(sites, fmt.Sprintf("standby-%s-link-%v", r.name, link), link)()
	if u, err = b.usage(ctx, sites, load); err != nil || !link {
		return u, err
	}
	// A link that has stopped or fallen behind would appear to be cheap.
	behind, err := sites.AwaitCopy(ctx)
	if err == nil && behind > b.span/4+time.Second {
		err = fmt.Errorf("the standby did not keep up: it needed %v to catch up", behind.Round(time.Millisecond))
	}
	return u, err
}

func (b *standbyCost) usage(ctx context.Context, sites *drill.Sites, load *drill.SiteLoad) (siteUsage, error) {
	primary, standby := sites.PIDs()
	standbyBefore, acknowledged, since := cpu(standby), load.Acknowledged(), spending(primary)
	if err := pause(ctx, b.span); err != nil {
		return siteUsage{}, err
	}
	now, standbyUsed := spending(primary), cpu(standby)-standbyBefore
	seconds, primaryUsed := now.began.Sub(since.began).Seconds(), now.broker-since.broker
	others := now.busy - since.busy - (now.own - since.own) - primaryUsed - standbyUsed
	return siteUsage{primary: 100 * primaryUsed.Seconds() / seconds, standby: 100 * standbyUsed.Seconds() / seconds,
		rate: float64(load.Acknowledged()-acknowledged) / seconds, others: max(0, others.Seconds()/seconds/processors)}, nil
}

// profiles starts CPU profiles of the running sites, if they were requested. wait returns when they are written.
func (b *standbyCost) profiles(sites *drill.Sites, name string, link bool) (wait func()) {
	var all sync.WaitGroup
	if b.o.profile != "" {
		primary, standby := sites.Hosts()
		all.Go(func() { saveProfile(primary, b.span, filepath.Join(b.o.profile, name+"-primary.pprof")) })
		if link {
			all.Go(func() { saveProfile(standby, b.span, filepath.Join(b.o.profile, name+"-standby.pprof")) })
		}
	}
	return all.Wait
}
