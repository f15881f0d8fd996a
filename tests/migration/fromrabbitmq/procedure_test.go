//go:build full

package fromrabbitmq

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/internal/launch"
	"trine/tests/support/nodes"
)

// ledger records the messages that publishers and consumers have seen, by their bodies.
type ledger struct {
	mu        sync.Mutex
	sent      int
	confirmed map[string]bool
	received  map[string]int
	changed   []string // deliveries with another exchange or routing key
}

func (l *ledger) locked(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do()
}

// client runs session again and again, on each of the hosts in turn, until stop is called.
func client(t *testing.T, hosts []string, session func(context.Context, *amqp.Channel)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			if ch, disconnect, err := (site{t, hosts[i%len(hosts)], "shop"}).dial("shopper:secret"); err == nil {
				session(ctx, ch)
				disconnect()
			}
			time.Sleep(200 * time.Millisecond)
		}
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

// publisher publishes about rate messages per second to the queues in turn.
func (l *ledger) publisher(queues []string, rate int) func(context.Context, *amqp.Channel) {
	return func(ctx context.Context, ch *amqp.Channel) {
		for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
			confirms := map[string]*amqp.DeferredConfirmation{}
			for i := range rate / 10 {
				var body string
				l.locked(func() { l.sent++; body = fmt.Sprint(queues[i%len(queues)], " ", l.sent) })
				confirm, err := ch.PublishWithDeferredConfirm("events", "to."+queues[i%len(queues)], false, false,
					amqp.Publishing{DeliveryMode: amqp.Persistent, Priority: uint8(i % 3), Body: []byte(body)})
				if err != nil {
					return
				}
				confirms[body] = confirm
			}
			for body, confirm := range confirms {
				if confirm.Wait() {
					l.locked(func() { l.confirmed[body] = true })
				}
			}
		}
	}
}

func (l *ledger) consumer(queue string) func(context.Context, *amqp.Channel) {
	return func(ctx context.Context, ch *amqp.Channel) {
		if ch.Qos(50, 0, false) != nil {
			return
		}
		deliveries, err := ch.ConsumeWithContext(ctx, queue, "", false, false, false, false, nil)
		if err != nil {
			return
		}
		for d := range deliveries {
			l.locked(func() {
				if l.received[string(d.Body)]++; d.Exchange != "events" || d.RoutingKey != "to."+queue {
					l.changed = append(l.changed, string(d.Body))
				}
			})
			_ = d.Ack(false) // otherwise it arrives again
		}
	}
}

// awaitTraffic waits until consumers have received n more messages.
func (l *ledger) awaitTraffic(t *testing.T, n int) {
	t.Helper()
	l.locked(func() { n += len(l.received) })
	eventually(t, func() (err error) {
		l.locked(func() {
			if len(l.received) < n {
				err = fmt.Errorf("consumers have received %d messages, want %d", len(l.received), n)
			}
		})
		return err
	})
}

func (l *ledger) verify(t *testing.T) {
	eventually(t, func() (err error) {
		l.locked(func() {
			for body := range l.confirmed {
				if l.received[body] == 0 {
					err = fmt.Errorf("confirmed message %q was lost", body)
				}
			}
		})
		return err
	})
	l.locked(func() {
		duplicates := 0
		for _, n := range l.received {
			duplicates += n - 1
		}
		if t.Logf("%d confirmed, 0 lost, %d duplicates", len(l.confirmed), duplicates); len(l.changed) > 0 {
			t.Errorf("the exchange or routing key of %d messages has changed", len(l.changed))
		}
	})
}

// documented returns the commands in the manual that start with prefix.
func documented(t *testing.T, prefix string) (commands []string) {
	page, err := os.ReadFile("../../../docs/rabbitmq/MIGRATION.md")
	check(t, err)
	for line := range strings.Lines(string(page)) {
		if strings.HasPrefix(line, prefix) {
			commands = append(commands, strings.TrimSpace(line))
		}
	}
	return commands
}

// testProcedure follows the manual under load, and kills the link's node twice. createUser runs the manual's
// rabbitmqctl commands; if it is nil, the test uses the HTTP API instead.
func testProcedure(t *testing.T, source string, rate int, createUser func(commands []string, dir string)) {
	hosts := []string{"127.0.83.1", "127.0.83.2", "127.0.83.3"}
	cluster, dir := nodes.Serve(t, patience, hosts), t.TempDir()
	from, to := newSites(t, source, hosts[0], "shop")
	from.put("users/shopper", object{"password": "secret", "tags": ""})
	from.put("permissions/VHOST/shopper", allPermissions)
	from.put("exchanges/VHOST/events", object{"type": "topic", "durable": true})
	queues := []string{"classic", "quorum", "priority", "single", "unread"}
	for i, arguments := range []object{nil, {"x-queue-type": "quorum"}, {"x-max-priority": 3},
		{"x-queue-type": "quorum", "x-single-active-consumer": true}, {"x-queue-type": "quorum"}} {
		from.declare(queues[i], arguments)
		from.bind("events", queues[i], "to."+queues[i])
	}
	check(t, os.WriteFile(filepath.Join(dir, "password.txt"), []byte("p@ss: w/rd\n"), 0o600))
	if createUser != nil {
		createUser(documented(t, "rabbitmqctl "), dir)
	} else {
		from.put("users/migration", object{"password": "p@ss: w/rd", "tags": "administrator"})
		from.put("permissions/VHOST/migration", object{"configure": ".*", "write": "^$", "read": ".*"})
	}
	steps := documented(t, "trine ")
	run := func(want string) { // the first remaining command of the manual that contains want
		t.Helper()
		i := slices.IndexFunc(steps, func(step string) bool { return strings.Contains(step, want) })
		line := strings.NewReplacer("trine ", `"$0" `, "rabbit.example.com", source).Replace(steps[i])
		out, err := nodes.Shell("cd " + dir + " && " + line + " --http " + to.host)
		t.Logf("$ %s\n%s", steps[i], out)
		check(t, err)
		steps = slices.Delete(steps, i, i+1)
	}
	// killLinkNode kills the node as soon as prepare returns, and waits until the link works on another one.
	killLinkNode := func(prepare func()) (restart func()) {
		i := int(to.await("Connected:true").Node) - 1
		prepare()
		cluster[i].Signal(syscall.SIGKILL)
		_ = cluster[i].Wait(t.Context()) // a killed process reports an error
		to.host = hosts[(i+1)%len(hosts)]
		to.await("Stale:false", "Connected:true")
		return func() {
			check(t, cluster[i].Start())
			check(t, launch.Cluster{cluster[i]}.WaitReady(t.Context(), patience))
		}
	}

	l := &ledger{confirmed: map[string]bool{}, received: map[string]int{}}
	stopPublisher := client(t, []string{source}, l.publisher(queues, rate))
	var stopConsumers []func()
	for _, queue := range queues[:4] {
		stopConsumers = append(stopConsumers, client(t, []string{source}, l.consumer(queue)))
	}
	run("link create")
	run("--wait")
	for i, stop := range stopConsumers {
		client(t, hosts, l.consumer(queues[i]))
		l.awaitTraffic(t, rate/2)
		stop()
	}
	l.awaitTraffic(t, 2*rate)
	run("link pause")
	run("link resume")
	l.awaitTraffic(t, rate)
	run("link status")
	restart := killLinkNode(func() { l.awaitTraffic(t, 1) })
	l.awaitTraffic(t, 2*rate)
	restart()

	stopMovedPublisher := client(t, hosts, l.publisher(queues, rate/5))
	stopPublisher()
	to.awaitNoObstacles()
	run("--dry-run")
	killLinkNode(func() { // while it drains a backlog
		ch, disconnect := from.channel()
		defer disconnect()
		backlog := func() int {
			q, err := ch.QueueDeclarePassive("unread", true, false, false, false, nil)
			check(t, err)
			return q.Messages
		}
		before := backlog()
		_, err := to.cutoverWhenClear(object{"timeout_ms": 1})
		check(t, contains(err, "is not complete"))
		for end := time.Now().Add(patience); backlog() == before && time.Now().Before(end); {
			time.Sleep(time.Millisecond)
		}
	})()
	to.await("Phase:complete") // without another command
	run("link cutover")
	stopMovedPublisher()
	run("link delete")
	run("user delete")
	client(t, hosts, l.consumer("unread"))
	l.verify(t)
	if len(steps) > 0 {
		t.Errorf("these commands of the manual were not run: %q", steps)
	}
}
