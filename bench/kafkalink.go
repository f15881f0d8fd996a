package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/launch"
)

const linkTopic = "copied"

// linkComparison copies one Kafka topic to two Trine nodes at the same time: with a link, and with MirrorMaker 2.
type linkComparison struct {
	o          *options
	rate       float64
	partitions int
	warm, span time.Duration
	jars       string

	kafka          *cluster
	linked, filled *launch.Process // the destinations of the link and of MirrorMaker
	mirrorMaker    *exec.Cmd
}

// kafkaLinkMain is bench/run kafka-link.
func kafkaLinkMain(ctx context.Context, o *options, args []string) error {
	c := linkComparison{o: o}
	f := flag.NewFlagSet("kafka-link", flag.ExitOnError)
	f.Float64Var(&c.rate, "rate", 10_000, "records of 1 KiB per second (0 measures idle partitions)")
	f.IntVar(&c.partitions, "partitions", 10, "number of partitions")
	f.DurationVar(&c.warm, "warm", 90*time.Second, "warm-up time, to allow for JIT compilation")
	f.DurationVar(&c.span, "for", 30*time.Second, "duration of the measurement")
	f.StringVar(&c.jars, "jars", filepath.Join(cmp.Or(os.Getenv("SUITES_CACHE"), "/tmp/trine-suites"), "connect/lib"),
		"directory with MirrorMaker's jars, from `tests/suites/connect/run install`")
	if err := f.Parse(args); err != nil {
		return err
	}
	if _, err := os.Stat(c.jars); err != nil {
		return fmt.Errorf("MirrorMaker is not installed; run tests/suites/connect/run install: %w", err)
	}
	var err error
	if c.kafka, err = start(ctx, o, &row{name: "kafka-link", peer: "kafka", nodes: 1}, false); err != nil {
		return err
	}
	defer c.kafka.stop()
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.kafka.kafka...), kgo.DefaultProduceTopic(linkTopic),
		kgo.ProducerBatchMaxBytes(16<<10), kgo.ProducerLinger(5*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer producer.Close()
	if _, err := kadm.NewClient(producer).CreateTopic(ctx, int32(c.partitions), 1, nil, linkTopic); err != nil {
		return fmt.Errorf("create topic: %w", err)
	}
	stop, err := c.startCopying(ctx)
	defer stop()
	if err != nil {
		return err
	}
	return c.measure(ctx, producer)
}

// startCopying starts both destinations, the link and MirrorMaker, which has the JVM options of Kafka's start script.
func (c *linkComparison) startCopying(ctx context.Context) (stop func(), err error) {
	var nodes launch.Cluster
	for i := range 2 {
		node := launch.Node{ID: 1, Host: trineHost(i), Data: filepath.Join(c.kafka.dir, trineHost(i))}
		nodes = append(nodes, node.Process(c.o.trine, "--log-level", "warn", "--pprof", trineHost(i)+":6060"))
		nodes[i].Env = append(nodes[i].Env, c.o.flushMode(nil).trineEnv()...)
	}
	c.linked, c.filled, stop = nodes[0], nodes[1], func() { nodes.Kill() }
	if err := errors.Join(os.RemoveAll(c.kafka.dir), os.MkdirAll(c.kafka.dir, 0o750), nodes.Start()); err != nil {
		return stop, err
	}
	if err := nodes.WaitReady(ctx, time.Minute); err != nil {
		return stop, err
	}
	out, err := exec.CommandContext(ctx, c.o.trine, "link", "create", "bench", "--from", "kafka://"+c.kafka.kafka[0],
		"--topic", linkTopic, "--http", trineHost(0)).CombinedOutput()
	if err != nil {
		return stop, fmt.Errorf("create link: %w: %s", err, out)
	}
	settings := []string{"clusters=old,new", "old.bootstrap.servers=" + c.kafka.kafka[0],
		"new.bootstrap.servers=" + trineHost(1) + ":9092", "old->new.enabled=true", "old->new.topics=" + linkTopic,
		"replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
		"emit.heartbeats.enabled=false", "sync.group.offsets.enabled=true", "sync.topic.acls.enabled=false", "replication.factor=1"}
	for _, topic := range []string{"offset-syncs.topic", "checkpoints.topic", "config.storage", "offset.storage", "status.storage"} {
		settings = append(settings, topic+".replication.factor=1")
	}
	file := filepath.Join(c.kafka.dir, "mm2.properties")
	if err := os.WriteFile(file, []byte(strings.Join(settings, "\n")), 0o600); err != nil {
		return stop, err
	}
	c.mirrorMaker = exec.Command("java", "-Xms256m", "-Xmx2g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20",
		"-XX:InitiatingHeapOccupancyPercent=35", "-Dorg.slf4j.simpleLogger.defaultLogLevel=off", "-cp", filepath.Join(c.jars, "*"),
		"org.apache.kafka.connect.mirror.MirrorMaker", file)
	if err := c.mirrorMaker.Start(); err != nil {
		return stop, err
	}
	return func() {
		_ = c.mirrorMaker.Process.Kill()
		_ = c.mirrorMaker.Wait()
		nodes.Kill()
	}, nil
}

// linkSample contains the CPU time of the three processes, and the number of records in the two destinations.
type linkSample struct {
	link, mirrorMaker, filled    time.Duration
	linkRecords, mirroredRecords int64
}

func (c *linkComparison) sample(ctx context.Context) (s linkSample, err error) {
	s.link, s.filled = cpu([]int{c.linked.PID()}), cpu([]int{c.filled.PID()})
	s.mirrorMaker = cpu([]int{c.mirrorMaker.Process.Pid})
	for i, records := range []*int64{&s.linkRecords, &s.mirroredRecords} {
		client, err := kadm.NewOptClient(kgo.SeedBrokers(trineHost(i) + ":9092"))
		if err != nil {
			return s, err
		}
		ends, err := client.ListEndOffsets(ctx, linkTopic)
		client.Close()
		if err = cmp.Or(err, ends.Error()); err != nil {
			return s, fmt.Errorf("the topic has not been copied to %s; use a longer -warm: %w", trineHost(i), err)
		}
		ends.Each(func(o kadm.ListedOffset) { *records += o.Offset })
	}
	return s, nil
}

func (c *linkComparison) measure(ctx context.Context, producer *kgo.Client) error {
	l, running := newLoad(ctx)
	defer l.end()
	if c.rate > 0 {
		schedule, value := clockOf(c.rate), make([]byte, kafkaBytes)
		_, _ = rand.Read(value) // never fails
		l.wait.Go(func() {
			for n := int64(0); schedule.await(running, n); n++ {
				producer.Produce(running, &kgo.Record{Key: fmt.Append(nil, n), Value: value}, nil)
			}
		})
	}
	var samples [2]linkSample
	for i, wait := range []time.Duration{c.warm, c.span} {
		err := pause(ctx, wait)
		if err == nil {
			samples[i], err = c.sample(ctx)
		}
		if err != nil {
			return err
		}
	}
	a, b := samples[0], samples[1]
	report := func(what string, used time.Duration, records int64) {
		fmt.Printf("%-34s %5.1f %% of a core, %6.0f records/s", what, 100*used.Seconds()/c.span.Seconds(), float64(records)/c.span.Seconds())
		if records > 0 {
			fmt.Printf(", %.2f us per record", 1e6*used.Seconds()/float64(records))
		}
		fmt.Println()
	}
	link, mirrorMaker, filled := b.link-a.link, b.mirrorMaker-a.mirrorMaker, b.filled-a.filled
	fmt.Printf("%s, load %.1f; %d partitions, %.0f records/s\n", machine(), loadAverage(), c.partitions, c.rate)
	report("Trine node with the link", link, b.linkRecords-a.linkRecords)
	report("MirrorMaker 2", mirrorMaker, b.mirroredRecords-a.mirroredRecords)
	report("Trine node that MirrorMaker fills", filled, b.mirroredRecords-a.mirroredRecords)
	scaled := link.Seconds() // to the records that MirrorMaker has copied, in case one side has fallen behind
	if copied := b.linkRecords - a.linkRecords; copied > 0 {
		scaled *= float64(b.mirroredRecords-a.mirroredRecords) / float64(copied)
	}
	fmt.Printf("ratio of CPU time per record: %.3f to MirrorMaker with its destination, %.3f to MirrorMaker alone\n",
		scaled/(mirrorMaker+filled).Seconds(), scaled/mirrorMaker.Seconds())
	return nil
}
