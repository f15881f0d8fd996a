package main

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// stalledBenchmark compares the rate of one consumer with its rate beside consumers that read nothing.
type stalledBenchmark struct {
	o                          *options
	consumers, messages, bytes int
	memoryMax                  string
}

// stalledMain runs bench/run stalled.
func stalledMain(ctx context.Context, o *options, args []string) error {
	b := stalledBenchmark{o: o}
	f := flag.NewFlagSet("stalled", flag.ExitOnError)
	f.IntVar(&b.consumers, "consumers", 1000, "number of consumers that read nothing")
	f.IntVar(&b.messages, "n", 100_000, "number of messages that the fast consumer receives")
	f.IntVar(&b.bytes, "bytes", 10_000, "message size in bytes")
	f.StringVar(&b.memoryMax, "memory-max", "307MiB", "the node's --memory-max; the default is that of a container with 512 MiB")
	pairs := f.Int("pairs", 5, "number of pairs of runs, of which the median is reported")
	f.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: bench/run stalled [OPTION]...\n"+
			"Measures the rate at which a consumer drains a classic queue, alone and beside stalled consumers of that queue.")
		f.PrintDefaults()
	}
	if err := f.Parse(args); err != nil {
		return err
	}
	if *pairs < 1 {
		return fmt.Errorf("invalid -pairs %d: the minimum is 1", *pairs)
	}
	fmt.Printf("%s, load %.1f; %d messages of %d B\n", machine(), loadAverage(), b.messages, b.bytes)
	// The stalled connections enlarge this process's heap. That must not spare the fast consumer garbage collections.
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(512 << 20)
	var ratios []float64
	for range *pairs {
		alone, err := b.measure(ctx, 0)
		if err != nil {
			return err
		}
		beside, err := b.measure(ctx, b.consumers)
		if err != nil {
			return err
		}
		ratios = append(ratios, beside/alone)
		fmt.Printf("alone %.0f/s, beside %d stalled consumers %.0f/s, ratio %.2f\n", alone, b.consumers, beside, beside/alone)
	}
	slices.Sort(ratios)
	fmt.Printf("median ratio %.2f\n", ratios[(len(ratios)-1)/2])
	return nil
}

// measure starts a node, and returns the fast consumer's messages per second.
func (b *stalledBenchmark) measure(ctx context.Context, stalled int) (float64, error) {
	const queue, bytesPerStalledConsumer, settleTime = "backlog", 400_000, 8 * time.Second
	c := &cluster{o: b.o, row: &row{name: fmt.Sprint("stalled-", stalled), nodes: 1}, trine: true, log: "warn",
		settings: []string{"--memory-max", b.memoryMax}}
	if _, err := c.start(ctx); err != nil {
		return 0, err
	}
	defer c.stop()
	if err := c.declare(queue, nil); err != nil {
		return 0, err
	}
	// Both runs have the same backlog, which includes what the sockets of the stalled consumers take.
	if err := c.fill(ctx, queue, b.messages+b.consumers*bytesPerStalledConsumer/b.bytes, plain(b.bytes)); err != nil {
		return 0, err
	}
	for range stalled {
		conn, err := stallConsumer(c.amqp[0], queue)
		if err != nil {
			return 0, err
		}
		defer conn.Close()
	}
	if err := pause(ctx, settleTime); err != nil {
		return 0, err
	}
	if err := c.expectConsumers(queue, stalled); err != nil {
		return 0, err
	}
	defer c.profiles(2 * time.Second)()
	began := time.Now()
	received, err := c.take(ctx, queue, b.messages, nil)
	if err != nil {
		return 0, err
	}
	if received < b.messages {
		return 0, fmt.Errorf("received %d of %d messages", received, b.messages)
	}
	return float64(received) / time.Since(began).Seconds(), nil
}

func (c *cluster) expectConsumers(queue string, want int) error {
	conn, ch, err := c.dial(0)
	if err != nil {
		return err
	}
	defer conn.Close()
	q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
	if err == nil && q.Consumers != want {
		return fmt.Errorf("queue %s has %d consumers, want %d", queue, q.Consumers, want)
	}
	return err
}

// stallableConn is a connection whose reads block from the time at which stalled is set until it is closed.
type stallableConn struct {
	net.Conn
	stalled atomic.Bool
	closed  context.Context
	close   context.CancelFunc
}

func (c *stallableConn) Read(b []byte) (int, error) {
	if c.stalled.Load() {
		<-c.closed.Done()
	}
	return c.Conn.Read(b)
}

func (c *stallableConn) Close() error {
	c.close()
	return c.Conn.Close()
}

// stallConsumer starts a consumer without a prefetch limit that stops reading from its socket.
func stallConsumer(address, queue string) (net.Conn, error) {
	socket, err := net.Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	conn := &stallableConn{Conn: socket}
	conn.closed, conn.close = context.WithCancel(context.Background())
	subscribe := func() error {
		client, err := amqp.Open(conn, amqp.Config{Vhost: "/", SASL: []amqp.Authentication{&amqp.PlainAuth{Username: "guest", Password: "guest"}}})
		if err != nil {
			return err
		}
		ch, err := client.Channel()
		if err != nil {
			return err
		}
		conn.stalled.Store(true)
		const noWait = true
		_, err = ch.Consume(queue, "", false, false, false, noWait, nil)
		return err
	}
	if err := subscribe(); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}
