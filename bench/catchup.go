package main

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/launch/netns"
)

const catchUpRecord = 10_000 // bytes

// catchUp measures a new replica on node 3, whose link is limited and also carries live writes.
type catchUp struct {
	o       *options
	megabit int64
	bytes   int64
	live    float64 // MB/s
	growth  float64 // MB/s
	tcp     string  // congestion control
	noise   []byte

	network *netns.Network
	cluster *cluster
}

// catchUpMain is bench/run catchup.
func catchUpMain(ctx context.Context, o *options, args []string) error {
	b := catchUp{o: o, noise: make([]byte, 1<<20+catchUpRecord)}
	f := flag.NewFlagSet("catchup", flag.ExitOnError)
	f.Int64Var(&b.megabit, "mbit", 200, "bandwidth of node 3's link in Mbit/s")
	f.Int64Var(&b.bytes, "bytes", 200e6, "initial size of the partition in bytes")
	f.Float64Var(&b.live, "live", 4, "MB/s written to another partition, whose writes wait for node 3")
	f.Float64Var(&b.growth, "growth", 1, "MB/s written to the partition that node 3 catches up with")
	f.StringVar(&b.tcp, "tcp", "cubic", "TCP congestion control, such as cubic or bbr")
	f.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: bench/run catchup [OPTION]... [ROUND-TRIP]...   (default: 1ms 10ms 60ms)\n"+
			"Adds a replica of a large partition on a node with a limited link. Reports the share of the free bandwidth\n"+
			"that it uses, and the p99 latency of live writes over the same link. Requires root, ip, tc and nft.")
		f.PrintDefaults()
	}
	if err := f.Parse(args); err != nil {
		return err
	}
	if b.bytes <= 0 || b.live <= 0 || b.growth <= 0 || (b.live+b.growth)*8 >= float64(b.megabit) {
		return fmt.Errorf("-bytes, -live and -growth must be positive, and the writes must fit into %d Mbit/s", b.megabit)
	}
	roundTrips, err := parseRoundTrips(f.Args())
	if err != nil {
		return err
	}
	if err := netns.Isolate(); err != nil {
		return err
	}
	_, _ = rand.NewChaCha8([32]byte{1}).Read(b.noise) // never fails
	fmt.Printf("%s, %s, load %.1f; %d MB over %d Mbit/s and %s, with %.1f MB/s of live writes\n\n", machine(),
		time.Now().UTC().Format(time.RFC3339), loadAverage(), b.bytes/1e6, b.megabit, b.tcp, b.live)
	fmt.Println("| Round trip | Duration | Share of the free bandwidth | p99 before | p99 during |\n|---|---|---|---|---|")
	for _, roundTrip := range roundTrips {
		if err := b.run(ctx, roundTrip); err != nil {
			return fmt.Errorf("round trip of %v: %w", roundTrip, err)
		}
	}
	return nil
}

func parseRoundTrips(args []string) (roundTrips []time.Duration, err error) {
	if len(args) == 0 {
		args = []string{"1ms", "10ms", "60ms"}
	}
	for _, arg := range args {
		d, err := time.ParseDuration(arg)
		if err != nil || d < 0 {
			return nil, fmt.Errorf("invalid round trip %q (use a duration such as 10ms)", arg)
		}
		roundTrips = append(roundTrips, d)
	}
	return roundTrips, nil
}

// run measures one round trip in a new cluster.
func (b *catchUp) run(ctx context.Context, roundTrip time.Duration) (err error) {
	dir := filepath.Join(b.o.work, "catchup")
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if b.network, err = netns.New(netns.Config{Hosts: 3, MTU: 9000}); err != nil {
		return err
	}
	defer b.network.Close()
	if err := b.network.SetCongestionControl(b.tcp); err != nil {
		return err
	}
	if err := b.network.SetBandwidth(3, b.megabit*1e6, 200*time.Millisecond); err != nil {
		return err
	}
	if _, err := b.network.Inject(b.network.Around(3), netns.Fault{Delay: roundTrip / 2}); err != nil {
		return err
	}
	nodes, err := b.network.Cluster(b.o.trine, dir, "--log-level", "warn")
	if err != nil {
		return err
	}
	defer nodes.Kill()
	if err := nodes.Start(); err != nil {
		return err
	}
	if err := nodes.WaitReady(ctx, time.Minute); err != nil {
		return err
	}
	b.cluster = &cluster{o: b.o, kafka: []string{b.network.IP(1) + ":9092"}}
	return b.measure(ctx, roundTrip)
}

func (b *catchUp) measure(ctx context.Context, roundTrip time.Duration) error {
	large, live := b.partition("large", b.growth), b.partition("live", b.live)
	large.bytes = b.bytes
	client, err := kgo.NewClient(kgo.SeedBrokers(b.cluster.kafka...), kgo.DefaultProduceTopic(large.topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(20*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	for _, step := range []func() error{
		func() error { return large.create(ctx, admin) },
		func() error { return live.create(ctx, admin) },
		func() error { return live.place(ctx, admin, 1, 3) },
		func() error { return large.fill(ctx, client) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	var before, during *used
	var took, grown time.Duration
	// Both periods are about equally long, so that periodic delays count equally in their percentiles.
	baseline := time.Duration(float64(b.bytes) / (float64(b.megabit)/8 - b.live - b.growth) * float64(time.Microsecond))
	began := time.Now()
	_, err = large.load(ctx, b.cluster, func(ctx context.Context) (err error) {
		if before, err = live.load(ctx, b.cluster, func(ctx context.Context) error { return pause(ctx, baseline) }); err != nil {
			return err
		}
		during, err = live.load(ctx, b.cluster, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
			defer cancel()
			added := time.Now()
			err := large.place(ctx, admin, 1, 2, 3)
			took, grown = time.Since(added), time.Since(began)
			return err
		})
		return err
	})
	if err != nil {
		return err
	}
	fetched := float64(b.bytes) + b.growth*1e6*grown.Seconds()
	free := (float64(b.megabit)/8 - b.live) * 1e6 * took.Seconds()
	fmt.Printf("| %v | %.1f s | %.0f %% | %.1f ms | %.1f ms |\n", roundTrip, took.Seconds(), 100*fetched/free,
		ms(before.produced.at(0.99)[0]), ms(during.produced.at(0.99)[0]))
	return nil
}

// partition describes a topic with one partition, and a load of some megabytes per second for it.
func (b *catchUp) partition(name string, megabytes float64) *moving {
	return &moving{o: b.o, topic: fresh(name), size: catchUpRecord, rate: megabytes * 1e6 / catchUpRecord,
		warm: time.Second, noise: b.noise}
}
