package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"trine/internal/launch/cgroup"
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

// inContainer returns a command prefix that runs a program in a new cgroup with the given memory limit.
func inContainer(t *testing.T, memory int) []string {
	t.Helper()
	group, err := cgroup.New(memory)
	if err != nil {
		t.Fatalf("this test needs permission to create a memory cgroup; run it as root on Linux: %v", err)
	}
	t.Cleanup(group.Close)
	return group.Prefix()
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
