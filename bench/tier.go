package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/service/tier/s3/s3test"
)

// tiering measures one tiered partition with three replicas. The S3 server runs in this process.
type tiering struct {
	moving
	*cluster
	local    int64 // bytes of local retention
	fillRate float64
	latency  time.Duration // of the bucket during the replay
	hang     time.Duration
	pairs    int

	client *kgo.Client
	admin  *kadm.Client
	peak   float64 // the highest disk usage of a node in MiB
}

var tierParts = []string{"fill", "replace", "read", "replay", "hang", "cpu"}

// tierMain is bench/run tier.
func tierMain(ctx context.Context, o *options, args []string) error {
	b := &tiering{moving: moving{o: o, topic: fresh("tier"), size: kafkaBytes, warm: o.warm, noise: make([]byte, 1<<20+kafkaBytes)}}
	f := flag.NewFlagSet("tier", flag.ExitOnError)
	size := f.Int64("mib", 5<<10, "size of the partition in MiB")
	local := f.Int64("local", 256, "local retention in MiB")
	f.Float64Var(&b.fillRate, "fill-rate", 100, "MiB per second with which the partition is filled")
	f.DurationVar(&b.latency, "latency", 50*time.Millisecond, "delay of each request to the bucket during the replay")
	f.DurationVar(&b.hang, "hang", 5*time.Minute, "duration of the bucket's hang; the load runs for a fifth of it before")
	f.Float64Var(&b.rate, "rate", 2000, "records produced and consumed per second before and during the hang")
	f.IntVar(&b.pairs, "pairs", 3, "measurements of the CPU time with and without tiering, of which the medians are reported")
	f.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: bench/run tier [OPTION]... [PART]...   (default: all parts)\n"+
			"Measures tiered storage with three nodes and an S3 server that keeps its objects in the working directory.\n"+
			"  fill     peak disk usage of a node while a partition is filled; all parts except cpu include it\n"+
			"  replace  time and bytes until an empty disk is in sync, at a fifth of the size and at the full size (needs ss)\n"+
			"  read     compares every record through Kafka, RocketMQ and the stream protocol\n"+
			"  replay   rate and time to the first record of a Kafka consumer, with a slow bucket and an empty cache\n"+
			"  hang     failed writes, consumer resets and latency while the bucket does not respond\n"+
			"  cpu      CPU time of the nodes in kafka-batch-3, with and without tiering")
		f.PrintDefaults()
	}
	if err := f.Parse(args); err != nil {
		return err
	}
	if *local <= 0 || *size <= 2**local || b.fillRate <= 0 || b.rate <= 0 || b.hang <= 0 || b.pairs < 1 {
		return errors.New("-local, -fill-rate, -rate, -hang and -pairs must be positive, and -mib must be more than twice -local")
	}
	parts := f.Args()
	if len(parts) == 0 {
		parts = tierParts
	}
	if i := slices.IndexFunc(parts, func(p string) bool { return !slices.Contains(tierParts, p) }); i >= 0 {
		return fmt.Errorf("unknown part %q (use %s)", parts[i], strings.Join(tierParts, ", "))
	}
	b.local = *local << 20
	_, _ = rand.NewChaCha8([32]byte{1}).Read(b.noise) // never fails
	fmt.Printf("%s, %s, load %.1f; %d MiB in one partition, %d MiB of local retention\n", machine(),
		time.Now().UTC().Format(time.RFC3339), loadAverage(), *size, *local)
	var err error
	if slices.ContainsFunc(parts, func(p string) bool { return p != "cpu" }) {
		err = b.withCluster(ctx, &row{name: "tier", nodes: 3}, true, func() error { return b.measureHistory(ctx, *size<<20, parts) })
	}
	if err == nil && slices.Contains(parts, "cpu") {
		err = b.compareCPU(ctx)
	}
	return err
}

// withCluster runs do with a new cluster, which has an empty bucket if tiered is set.
func (b *tiering) withCluster(ctx context.Context, r *row, tiered bool, do func() error) (err error) {
	b.cluster = &cluster{o: b.moving.o, row: r, trine: true, log: "warn"}
	if tiered {
		dir := filepath.Join(b.moving.o.work, "bucket")
		if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o750)); err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		if b.bucket, err = s3test.StartInDirectory(dir); err != nil {
			return err
		}
		defer b.bucket.Close()
		b.topicConfig = map[string]*string{"remote.storage.enable": new("true"), "local.retention.bytes": new(fmt.Sprint(b.local))}
	}
	if _, err := b.start(ctx); err != nil {
		return err
	}
	defer b.stop()
	if b.client, err = b.kafkaClient(kgo.DefaultProduceTopic(b.topic), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMinAge(20*time.Millisecond)); err != nil {
		return err
	}
	defer b.client.Close()
	b.admin = kadm.NewClient(b.client)
	if err = do(); err != nil {
		b.said()
	}
	return err
}

func (b *tiering) measureHistory(ctx context.Context, size int64, parts []string) error {
	if _, err := b.admin.CreateTopic(ctx, 1, 3, b.topicConfig, b.topic); err != nil {
		return fmt.Errorf("create topic: %w", err)
	}
	if err := b.place(ctx, b.admin, 1, 2, 3); err != nil {
		return err
	}
	for _, step := range []struct {
		part string
		run  func(context.Context) error
	}{
		{"", func(ctx context.Context) error { return b.fillTo(ctx, size/5) }},
		{"replace", b.replaceDisk},
		{"", func(ctx context.Context) error { return b.fillTo(ctx, size) }},
		{"replace", b.replaceDisk},
		{"replay", b.replay}, // first, because nothing is cached yet
		{"read", b.readBack},
		{"hang", b.outage},
	} {
		if step.part == "" || slices.Contains(parts, step.part) {
			if err := step.run(ctx); err != nil {
				return fmt.Errorf("%s: %w", cmp.Or(step.part, "fill"), err)
			}
		}
	}
	return nil
}

// awaitUploads waits until less than one object is left to upload.
func (b *tiering) awaitUploads(ctx context.Context, topic string) error {
	const objectRecords = 32 << 20 / kafkaBytes
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	for {
		ends, err := b.admin.ListEndOffsets(ctx, topic)
		uploaded, uploadedErr := b.admin.ListLatestRemoteOffsets(ctx, topic)
		if err = errors.Join(err, uploadedErr, ends.Error(), uploaded.Error()); err != nil {
			return fmt.Errorf("wait for the uploads: %w", err)
		}
		if ends[topic][0].Offset-uploaded[topic][0].Offset <= objectRecords {
			return nil
		}
		_ = pause(ctx, 200*time.Millisecond) // the next request reports the error
	}
}

// fillTo extends the partition, and waits for its uploads.
func (b *tiering) fillTo(ctx context.Context, size int64) error {
	watching, stop := context.WithCancel(ctx)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for pause(watching, 100*time.Millisecond) == nil {
			for i := range b.nodes {
				b.peak = max(b.peak, onDisk(filepath.Join(b.dir, trineHost(i))))
			}
		}
	}()
	var err error
	at, first := clockOf(b.fillRate), b.bytes
	for n := int64(0); err == nil && b.bytes < size && at.await(ctx, n); n += 4 {
		b.bytes = min(b.bytes+4<<20, size)
		err = b.moving.fill(ctx, b.client)
	}
	took := time.Since(at.start)
	err = errors.Join(err, b.awaitUploads(ctx, b.topic))
	stop()
	if <-stopped; err == nil {
		fmt.Printf("fill: %d MiB, written at %.0f MiB/s and uploaded %.1f s later; peak disk usage of a node %.0f MiB\n",
			size>>20, float64((size-first)>>20)/took.Seconds(), (time.Since(at.start) - took).Seconds(), b.peak)
	}
	return err
}

// replaceDisk restarts a follower with an empty data directory.
func (b *tiering) replaceDisk(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	node, dir := b.nodes[2:], filepath.Join(b.dir, trineHost(2))
	node.Kill()
	if err := errors.Join(os.RemoveAll(dir), b.awaitInSync(ctx, 2)); err != nil {
		return err
	}
	syscall.Sync()
	began := time.Now()
	if err := errors.Join(node.Start(), b.awaitInSync(ctx, 3)); err != nil {
		return err
	}
	took := time.Since(began)
	sockets, err := readTraffic(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("replace: with %d MiB, in sync %.1f s after the node's start; %.1f MiB received from other nodes, %.0f MiB on its disk\n",
		b.bytes>>20, took.Seconds(), sockets[node[0].PID()].peers.received/(1<<20), onDisk(dir))
	return node.WaitReady(ctx, time.Minute)
}

func (b *tiering) awaitInSync(ctx context.Context, replicas int) error {
	for ctx.Err() == nil {
		// The request goes to the leader, and avoids the client's cache.
		request := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &b.topic}}}
		r, err := request.RequestWith(ctx, b.client.Broker(1))
		if err == nil && len(r.Topics[0].Partitions) == 1 && len(r.Topics[0].Partitions[0].ISR) == replicas {
			return nil
		}
		_ = pause(ctx, 20*time.Millisecond)
	}
	return fmt.Errorf("wait for %d in-sync replicas: %w", replicas, ctx.Err())
}

// outage hangs the bucket under a steady load, while another consumer waits for history.
func (b *tiering) outage(ctx context.Context) error {
	before, err := b.moving.load(ctx, b.cluster, func(ctx context.Context) error { return pause(ctx, b.hang/5) })
	if err != nil {
		return err
	}
	b.bucket.Hang()
	defer b.bucket.Heal()
	history := make(chan error, 1)
	go func() { // a reset would show as a record at the wrong offset, or as an error
		_, err := b.readKafka(ctx, b.hang+5*time.Minute, min(b.remoteRecords(), 256<<10))
		history <- err
	}()
	during, err := b.moving.load(ctx, b.cluster, func(ctx context.Context) error { return pause(ctx, b.hang) })
	if err != nil {
		return fmt.Errorf("a write has failed: %w", err)
	}
	if len(history) > 0 {
		return errors.Join(errors.New("the consumer of the history did not wait for the bucket"), <-history)
	}
	b.bucket.Heal()
	healed := time.Now()
	if err := errors.Join(<-history, b.awaitUploads(ctx, b.topic)); err != nil {
		return err
	}
	fmt.Printf("hang: %v without a failed write; %d consumer resets; history and uploads caught up %.1f s after it\n"+
		" before:\n%v during:\n%v", b.hang, during.jumps, time.Since(healed).Seconds(), before, during)
	change := func(from, to *delays) float64 { return 100 * (ms(to.at(0.99)[0])/ms(from.at(0.99)[0]) - 1) }
	fmt.Printf(" change of the p99: produce %+.0f%%, end to end %+.0f%%\n", change(&before.produced, &during.produced),
		change(&before.consumed, &during.consumed))
	return nil
}

// compareCPU runs kafka-batch-3 in new clusters. A measurement ends when the uploads have caught up, so it includes them.
func (b *tiering) compareCPU(ctx context.Context) error {
	results := map[bool][]float64{}
	for i := range 2 * b.pairs {
		tiered := i%4 == 1 || i%4 == 2
		r := &row{name: fmt.Sprint("tier-cpu-", tiered), nodes: 3}
		err := b.withCluster(ctx, r, tiered, func() error {
			used := cpu(b.pids())
			l, err := kafkaLoad(fullBatch)(ctx, b.cluster)
			if err != nil {
				return err
			}
			span := b.moving.o.warm + b.moving.o.span
			profiled := b.profiles(span)
			defer profiled()
			err = errors.Join(pause(ctx, span), l.err())
			l.end()
			topics, listErr := b.admin.ListTopics(ctx)
			if err = errors.Join(err, listErr); err == nil && tiered {
				err = b.awaitUploads(ctx, topics.Names()[0])
			}
			perRecord := float64((cpu(b.pids()) - used).Microseconds()) / float64(l.done.Load())
			results[tiered] = append(results[tiered], perRecord)
			fmt.Printf("cpu: tiered %-5t %.2f µs per record at %.0f records/s\n", tiered, perRecord, float64(l.done.Load())/span.Seconds())
			return err
		})
		if err != nil {
			return fmt.Errorf("cpu: %w", err)
		}
	}
	median := func(tiered bool) float64 { return slices.Sorted(slices.Values(results[tiered]))[b.pairs/2] }
	fmt.Printf("cpu: median %.2f µs without and %.2f µs with tiering (%+.0f%%)\n", median(false), median(true),
		100*(median(true)/median(false)-1))
	return nil
}
