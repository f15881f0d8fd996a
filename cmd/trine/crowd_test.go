package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/rocketclient"
)

// crowdMax is how long a crowd may take on a busy machine.
const crowdMax = 5 * time.Minute

// crowd gives how many clients come at once: a quarter of what a node in 512 MB must endure, which
// TRINE_CROWD=4 lets come.
func crowd(n int) int {
	if times, err := strconv.Atoi(os.Getenv("TRINE_CROWD")); err == nil {
		n *= times
	}
	return n
}

// confirmed is what clients were told is stored.
type confirmed struct {
	mu  sync.Mutex
	ids map[string]bool
}

func (c *confirmed) add(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ids == nil {
		c.ids = map[string]bool{}
	}
	c.ids[id] = true
}

// lacks tells which of them are not among those that are there.
func (c *confirmed) lacks(t *testing.T, what string, there map[string]bool) {
	t.Helper()
	for id := range c.ids {
		if !there[id] {
			t.Errorf("%s %s was confirmed and is not there", what, id)
		}
	}
	t.Logf("%d %ss were confirmed, %d are there", len(c.ids), what, len(there))
}

// inContainer gives what runs a command with so much memory, where this machine lets a test make control
// groups; else more flags, that limit the node in the same way.
func inContainer(t *testing.T, memory int) (wrap, flags []string) {
	root, file := "/sys/fs/cgroup", "memory.max"
	if _, err := os.Stat(filepath.Join(root, "cgroup.controllers")); err != nil {
		root, file = filepath.Join(root, "memory"), "memory.limit_in_bytes"
	}
	group := filepath.Join(root, fmt.Sprintf("trine-test-%d", os.Getpid()))
	if err := os.Mkdir(group, 0o755); err == nil {
		t.Cleanup(func() { os.Remove(group) })
		if err = os.WriteFile(filepath.Join(group, file), []byte(strconv.Itoa(memory)), 0o644); err == nil {
			return []string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, group}, nil
		}
	}
	t.Log("no control group can be made here: --memory-max stands for it")
	return nil, []string{"--memory-max", strconv.Itoa(memory / 10 * 6)}
}

// TestLargeMessagesFitIntoASmallContainer: publishers of 16 MB and senders of 4 MB come at once to a node
// with 512 MB. It lives, serves another client, and has all that it confirmed.
func TestLargeMessagesFitIntoASmallContainer(t *testing.T) {
	const memory = 512 << 20
	wrap, flags := inContainer(t, memory)
	p := startIn(t, wrap, "127.0.62.7", flags...)
	ctx, cancel := context.WithTimeout(t.Context(), crowdMax)
	defer cancel()
	go p.watch(ctx, cancel) // ends with ctx
	var published, sent confirmed
	var clients sync.WaitGroup
	large := make([]byte, 16<<20)
	for i := range crowd(10) {
		clients.Go(func() { p.publish(t, ctx, fmt.Sprint(i), large, &published) })
	}
	for i := range crowd(15) {
		clients.Go(func() { p.send(t, ctx, fmt.Sprint(i), large[:4<<20-1000], &sent) })
	}
	done := make(chan struct{})
	go func() { clients.Wait(); close(done) }() // awaited by what follows
	other, err := kgo.NewClient(kgo.SeedBrokers(p.at["kafka"]), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	for served := 0; ; served++ {
		if err := other.ProduceSync(ctx, &kgo.Record{Topic: "other", Value: []byte("x")}).FirstErr(); err != nil {
			t.Errorf("another client is not served: %v", err)
			break
		}
		select {
		case <-done:
		case <-time.After(50 * time.Millisecond):
			continue
		}
		t.Logf("another client was served %d times meanwhile", served+1)
		break
	}
	<-done
	peak := p.peakBytes(t)
	if t.Logf("it needed %d MiB at the most", peak>>20); peak > memory {
		t.Error("that is more than there is")
	}
	published.lacks(t, "message", p.fetchAll(t, "crowd", len(published.ids)))
	sent.lacks(t, "message", p.pullAll(t, ctx, "crowd"))
}

// watch gives up as soon as the node has ended.
func (p *prey) watch(ctx context.Context, giveUp func()) {
	for ctx.Err() == nil {
		c, err := net.Dial("tcp", p.at["http"])
		if errors.Is(err, syscall.ECONNREFUSED) {
			giveUp()
			return
		}
		if err == nil {
			c.Close()
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// publish sends two large messages and awaits their confirms.
func (p *prey) publish(t *testing.T, ctx context.Context, name string, body []byte, c *confirmed) {
	a, err := amqp091.DialConfig("amqp://guest:guest@"+p.at["amqp"], amqp091.Config{Heartbeat: time.Minute})
	if err != nil {
		t.Errorf("publisher %s: %v", name, err)
		return
	}
	defer a.Close()
	defer context.AfterFunc(ctx, func() { a.CloseDeadline(time.Now()) })()
	ch, err := a.Channel()
	if err == nil {
		_, err = ch.QueueDeclare("crowd", true, false, false, false, nil)
	}
	if err == nil {
		err = ch.Confirm(false)
	}
	for i := 0; err == nil && i < 2; i++ {
		id := fmt.Sprint(name, "-", i)
		var told *amqp091.DeferredConfirmation
		told, err = ch.PublishWithDeferredConfirmWithContext(ctx, "", "crowd", false, false,
			amqp091.Publishing{MessageId: id, DeliveryMode: amqp091.Persistent, Body: body})
		if err != nil {
			break
		}
		if ok, e := told.WaitContext(ctx); e != nil {
			err = e
		} else if ok {
			c.add(id)
		}
	}
	if err != nil {
		t.Errorf("publisher %s: %v", name, err)
	}
}

// fetchAll gives the ids of a queue's messages.
func (p *prey) fetchAll(t *testing.T, queue string, least int) map[string]bool {
	t.Helper()
	a, err := amqp091.Dial("amqp://guest:guest@" + p.at["amqp"])
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	ch, err := a.Channel()
	if err != nil {
		t.Fatal(err)
	}
	there := map[string]bool{}
	for {
		m, ok, err := ch.Get(queue, true)
		if err != nil || !ok {
			if err != nil || len(there) < least {
				t.Errorf("%d messages come, then %v", len(there), err)
			}
			return there
		}
		there[m.MessageId] = true
	}
}

// send sends two messages, each until it is stored, as RocketMQ's producers do.
func (p *prey) send(t *testing.T, ctx context.Context, name string, body []byte, c *confirmed) {
	s, err := rocketclient.Dial(ctx, p.at["broker"], 1)
	if err != nil {
		t.Errorf("sender %s: %v", name, err)
		return
	}
	defer s.Close()
	for i := 0; i < 2; {
		id := fmt.Sprint(name, "-", i)
		resp, err := s.Callers[0].Call(rocketclient.SendMessage, rocketclient.Fields{
			"producerGroup": "g", "topic": "crowd", "defaultTopic": "TBW102",
			"defaultTopicQueueNums": "4", "queueId": strconv.Itoa(i % 4), "sysFlag": "0", "flag": "0",
			"bornTimestamp": strconv.FormatInt(time.Now().UnixMilli(), 10), "properties": "KEYS\x01id" + id + "\x02",
			"reconsumeTimes": "0", "unitMode": "false", "batch": "false"}, body)
		if err != nil && resp.Code == 0 { // no response
			t.Errorf("sender %s: %v", name, err)
			return
		}
		if err == nil {
			c.add(id)
			i++
		}
	}
}

var keyOf = regexp.MustCompile("KEYS\x01id([0-9-]+)\x02")

// pullAll gives the ids of a topic's messages.
func (p *prey) pullAll(t *testing.T, ctx context.Context, topic string) map[string]bool {
	t.Helper()
	s, err := rocketclient.Dial(ctx, p.at["broker"], 1)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	there := map[string]bool{}
	for queue := range 4 {
		for at := "0"; ; {
			resp, err := s.Callers[0].Call(rocketclient.PullMessage, rocketclient.Fields{
				"consumerGroup": "all", "topic": topic,
				"queueId": strconv.Itoa(queue), "queueOffset": at, "maxMsgNums": "32", "sysFlag": "4", "commitOffset": "0",
				"suspendTimeoutMillis": "0", "subVersion": "0", "subscription": "*", "expressionType": "TAG"}, nil)
			if resp.Code == rocketclient.PullNotFound {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
			at = fmt.Sprint(resp.Int("nextBeginOffset"))
			for _, m := range keyOf.FindAllSubmatch(resp.Body, -1) {
				there[string(bytes.Clone(m[1]))] = true
			}
		}
	}
	return there
}

// TestIdleClientsLeaveFilesToTheDisk: more clients connect and stay than the node may have files open.
// A producer goes on, though each new segment of its log is another file.
func TestIdleClientsLeaveFilesToTheDisk(t *testing.T) {
	p := startIn(t, []string{"sh", "-c", `ulimit -n 300 && exec "$0" "$@"`}, "127.0.62.8")
	k, err := kgo.NewClient(kgo.SeedBrokers(p.at["kafka"]), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	ctx, cancel := context.WithTimeout(t.Context(), crowdMax)
	defer cancel()
	produce := func(n int) {
		t.Helper()
		for range n {
			if err := k.ProduceSync(ctx, &kgo.Record{Topic: "busy", Value: noise(1, 900<<10)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	produce(1)
	hello := map[string][]byte{"amqp": []byte("AMQP\x00\x00\x09\x01"), "kafka": kafkaRequest(18, 0), "broker": nil,
		"http": []byte("GET /livez HTTP/1.1\r\nHost: x\r\n\r\n"), "listen": nil}
	for i := range 400 {
		for _, flag := range []string{"amqp", "kafka", "broker", "http", "listen"}[i%5:][:1] {
			c, err := net.DialTimeout("tcp", p.at[flag], 10*time.Second)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			_, _ = c.Write(hello[flag]) // it may be refused
		}
	}
	produce(90) // a segment has 64 MiB
	if n := bytes.Count([]byte(p.log()), []byte("connections refused")); n == 0 || n > 20 {
		t.Errorf("the log says %d times that clients are refused", n)
	}
	r, err := http.Get("http://" + p.at["http"] + "/readyz")
	if err != nil || r.StatusCode != http.StatusOK {
		t.Fatalf("it is not ready: %+v, %v", r, err)
	}
	r.Body.Close()
}
