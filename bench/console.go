package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"

	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

// consoleTarget is the time within which each list and search must respond.
const consoleTarget = time.Second

// consoleView is a list or a search of the console. The browser sends its requests at the same time.
type consoleView struct {
	name  string
	paths []string // below /api/
}

var consoleViews = []consoleView{
	{"overview", []string{"trine/v1/overview"}},
	{"queues and topics", []string{"trine/v1/objects?sort=-backlog&shared=true", "trine/v1/allowed?type=queue"}},
	{"their filter", []string{"trine/v1/objects?sort=name&shared=true&name=classic.12+consumers:0"}},
	{"a queue", []string{"trine/v1/object?protocol=amqp&name=many.classic.1", "queues/%2F/many.classic.1", "queues/%2F/many.classic.1/bindings"}},
	{"a topic", []string{"trine/v1/object?protocol=kafka&name=many-insync-0"}},
	{"exchanges", []string{"exchanges?page=1&page_size=100&sort=name"}},
	{"groups", []string{"trine/v1/groups?sort=-lag", "trine/v1/transactions"}},
	{"clients", []string{"trine/v1/clients?merge=1", "trine/v1/events?kind=refused"}},
	{"their filter", []string{"trine/v1/clients?merge=1&name=worker-12"}},
	{"channels", []string{"channels?page=1&page_size=100&sort=name"}},
	{"MQTT sessions", []string{"trine/v1/mqtt/sessions"}},
	{"durability", []string{"trine/v1/objects?sort=-promise", "trine/v1/overview", "trine/v1/nodes", "trine/v1/streams/risk?without=1"}},
	{"nodes", []string{"trine/v1/nodes?all=1", "nodes", "trine/v1/events?kind=node&max=10"}},
	{"virtual hosts", []string{"vhosts?page=1&page_size=100&sort=name"}},
	{"queue suggestions", []string{"queues/%2F?page=1&page_size=20&columns=name&name=classic.12"}},
	{"search", []string{"trine/v1/objects?name=12&page_size=8&shared=true", "trine/v1/groups?name=12&page_size=8",
		"trine/v1/clients?name=12&page_size=8&merge=true", "exchanges?page=1&page_size=8&name=12&disable_stats=true",
		"vhosts?columns=name", "policies", "operator-policies", "users?columns=name", "shovels", "parameters/federation-upstream",
		"trine/v1/links", "trine/v1/mqtt/sessions?name=12&page_size=8", "trine/v1/nodes?brief=true"}},
}

// consoleMain is bench/run console.
func consoleMain(ctx context.Context, o *options, args []string) error {
	f := flag.NewFlagSet("console", flag.ExitOnError)
	streams := f.Int("n", 50_000, "number of queues and partitions")
	clients := f.Int("clients", 10_000, "number of clients")
	rest := f.Duration("rest", 30*time.Second, "time between the setup and the first request")
	timeout := f.Duration("failure-timeout", 0, "failure timeout of the cluster, for a machine that three busy nodes overload")
	browser := f.Bool("browser", false, "also time the first display of the lists in a browser (requires tests/install)")
	f.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: bench/run console [OPTION]...\n"+
			"Creates many queues, partitions and clients on three nodes, and times the lists and the search of the web console.\n"+
			"It fails if one of them takes longer than a second.")
		f.PrintDefaults()
	}
	if err := f.Parse(args); err != nil {
		return err
	}
	if *streams < 10 || *clients < 0 {
		return fmt.Errorf("invalid -n %d or -clients %d: the minimums are 10 and 0", *streams, *clients)
	}
	c, err := start(ctx, o, &row{name: "console", nodes: 3, mqtt: true}, true)
	if err != nil {
		return err
	}
	defer c.stop()
	began := time.Now()
	if err := c.setFailureTimeout(ctx, *timeout); err != nil {
		return err
	}
	if err := c.fillForConsole(ctx, *streams); err != nil {
		return err
	}
	l := c.connectForConsole(ctx, *clients, *streams/2)
	defer l.end()
	if err := l.err(); err != nil {
		return err
	}
	fmt.Printf("%s, three nodes, %d queues and partitions, %d clients, set up in %.0f s\n\n", machine(), *streams, *clients,
		time.Since(began).Seconds())
	if err := pause(ctx, *rest); err != nil {
		return err
	}
	err = cmp.Or(c.timeConsole(ctx), checkBacklogs(ctx, *streams/10), l.err())
	if *browser {
		cmd := exec.CommandContext(ctx, "bench/console.sh", "http://"+trineHost(0)+":15672/")
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		err = cmp.Or(err, cmd.Run())
	}
	return err
}

// fillForConsole creates n streams: 50% classic queues, 10% quorum queues, 10% RabbitMQ streams, and partitions.
func (c *cluster) fillForConsole(ctx context.Context, n int) error {
	base, err := c.counted(ctx)
	if err != nil {
		return err
	}
	for _, part := range []struct {
		kind  string
		count int
	}{{"classic", n / 2}, {"quorum", n / 10}, {"stream", n / 10}, {"insync", n - n/2 - n/10*2}} {
		if err := c.makeStreams(ctx, part.kind, 0, part.count, true); err != nil {
			return err
		}
	}
	return c.awaitLed(ctx, base.streams+n, 0, nil)
}

// connectForConsole connects n clients to all nodes. Half of them consume one of the classic queues each, and the
// others subscribe with MQTT.
func (c *cluster) connectForConsole(ctx context.Context, n, queues int) *load {
	l, ctx := newLoad(ctx)
	var connecting errgroup.Group
	connecting.SetLimit(idleConnecting)
	for i := 0; i < n && l.err() == nil; i++ {
		connecting.Go(func() error {
			node := i % len(c.amqp)
			if i%2 == 0 {
				l.fail(connectWorker(ctx, c.amqp[node], i/2, fmt.Sprint("many.classic.", i/2%queues)))
			} else {
				l.fail(connectDevice(ctx, l, c.mqtt[node], i/2))
			}
			return nil
		})
	}
	_ = connecting.Wait() // the errors are in l
	return l
}

func connectWorker(ctx context.Context, address string, number int, queue string) error {
	conn, err := amqp.DialConfig("amqp://guest:guest@"+address+"/", amqp.Config{Heartbeat: time.Minute,
		Properties: amqp.Table{"connection_name": fmt.Sprint("worker-", number)}})
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = conn.CloseDeadline(time.Now()) })
	ch, err := conn.Channel()
	if err == nil {
		_, err = ch.Consume(queue, "", false, false, false, false, nil)
	}
	return err
}

func connectDevice(ctx context.Context, l *load, address string, number int) error {
	clean, qos := true, uint8(0)
	if number%10 == 0 { // a persistent session, which has a queue
		clean, qos = false, 1
	}
	device, err := dialMQTT(ctx, address, fmt.Sprint("device-", number), clean)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { device.Close() })
	if err := device.subscribe(fmt.Sprintf("devices/%d/commands", number), qos); err != nil {
		return err
	}
	l.repeat(ctx, func(ctx context.Context) error {
		if err := pause(ctx, mqttKeepAlive); err != nil {
			return err
		}
		_, err := device.request(wire.AppendPingreq(nil), wire.TypePingresp)
		return err
	})
	return nil
}

// timeConsole prints how long each view takes once the node's caches have expired, and when it is requested again at once.
func (c *cluster) timeConsole(ctx context.Context) error {
	fmt.Println("| View | Uncached | CPU time of all nodes | Cached | Slowest request |\n|---|---|---|---|---|")
	missed := 0
	for i, view := range consoleViews {
		if err := pause(ctx, cacheAge); err != nil {
			return err
		}
		stopProfile, used := c.profilePhase(fmt.Sprint("view", i+1)), cpu(c.pids())
		uncached, slowest, err := view.load(ctx)
		used = cpu(c.pids()) - used
		cached, _, errAgain := view.load(ctx)
		stopProfile()
		if err := cmp.Or(err, errAgain); err != nil {
			return err
		}
		fmt.Printf("| %s | %.0f ms | %.0f ms | %.0f ms | %s |\n", view.name, ms(uncached), ms(used), ms(cached), slowest)
		if max(uncached, cached) > consoleTarget {
			missed++
		}
	}
	if missed > 0 {
		return fmt.Errorf("%d of %d views took longer than %v", missed, len(consoleViews), consoleTarget)
	}
	return nil
}

// load sends the view's requests to the first node. It returns how long they took, and which one took longest.
func (v consoleView) load(ctx context.Context) (took time.Duration, slowest string, err error) {
	began, finished := time.Now(), make(chan string, len(v.paths))
	var requests errgroup.Group
	for _, path := range v.paths {
		requests.Go(func() error {
			_, err := consoleGet(ctx, path)
			finished <- path
			return err
		})
	}
	for range v.paths {
		slowest = <-finished
	}
	return time.Since(began), slowest, requests.Wait()
}

func consoleGet(ctx context.Context, path string) ([]byte, error) {
	var body bytes.Buffer
	if err := fetchInto(ctx, "http://"+trineHost(0)+":15672/api/"+path, &body); err != nil {
		return nil, fmt.Errorf("GET %s: %w", path, err)
	}
	return body.Bytes(), nil
}

// checkBacklogs fails unless the list has a backlog for all RabbitMQ streams, so that omitting them is not a way to be fast.
func checkBacklogs(ctx context.Context, streams int) error {
	body, err := consoleGet(ctx, "trine/v1/objects?kind=stream&name=backlog:0&page_size=1")
	if err != nil {
		return err
	}
	var page struct {
		Known int `json:"filtered_count"`
	}
	if err := json.Unmarshal(body, &page); err != nil {
		return err
	}
	if page.Known != streams {
		return fmt.Errorf("the list has the backlogs of %d of %d streams", page.Known, streams)
	}
	return nil
}
