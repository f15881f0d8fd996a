package faults

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// TestConsumersKeepWhatTheyHoldThroughTheLeadersDeath: their nodes live. What they settled does
// not come again, and what they still hold comes to nobody.
func TestConsumersKeepWhatTheyHoldThroughTheLeadersDeath(t *testing.T) {
	c := dev(t, 3)
	mirrorAll(t, c.Hosts[0], "^classic$")
	for name, kind := range map[string]string{"quorum": "quorum", "classic": "classic"} {
		if _, err := channel(t, c.Hosts[0]).QueueDeclare(name, true, false, false, false,
			amqp.Table{"x-queue-type": kind}); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"quorum", "classic"} {
		t.Run(name, func(t *testing.T) {
			leader := 0
			for _, s := range c.Until(t, 2, c.Whole).Streams {
				if strings.HasSuffix(s.Name, "/"+name) && len(s.Members) == 3 {
					leader = s.Leader
				}
			}
			if leader == 0 {
				t.Fatal("no queue of that name has three copies")
			}
			hosts := []string{c.Hosts[leader%3], c.Hosts[(leader+1)%3]}
			const n, window = 400, 40
			publish(t, hosts[0], name, lines(0, n/2))
			holder, holds := consume(t, hosts[0], name, window)
			times, last, patience := map[string]int{}, uint64(0), 30*time.Second
			take := func(ds <-chan amqp.Delivery, most int) (got []amqp.Delivery) {
				for len(got) < most {
					select {
					case d, open := <-ds:
						if !open {
							t.Fatal("a consumer at a living node ended")
						}
						if times[string(d.Body)]++; times[string(d.Body)] > 1 {
							t.Errorf("%s came %d times", d.Body, times[string(d.Body)])
						}
						got = append(got, d)
					case <-time.After(patience):
						return got
					}
				}
				return got
			}
			last = take(holds, window)[window-1].DeliveryTag
			_, others := consume(t, hosts[1], name, window)
			for _, d := range take(others, window) {
				ack(t, d.Ack(false))
			}

			ack(t, holder.Ack(last-window/2, true)) // nobody knows yet whether it holds
			c.Do(t, "kill", leader)
			publish(t, hosts[1], name, lines(n/2, n/2))
			// The holder takes as many as it settled; the other all that is left.
			last = take(holds, window/2)[window/2-1].DeliveryTag
			for len(times) < n {
				ds := take(others, 1)
				if len(ds) == 0 {
					t.Fatalf("%d of %d messages came", len(times), n)
				}
				ack(t, ds[0].Ack(false))
			}
			ack(t, holder.Ack(last, true))
			patience = time.Second // there should be none
			if more := take(others, 1); len(more) > 0 {
				t.Errorf("%s is left", more[0].Body)
			}
			q, err := holder.QueueDeclarePassive(name, true, false, false, false, nil)
			if err != nil || q.Messages != 0 {
				t.Errorf("%d messages are left, %v", q.Messages, err)
			}
			c.Do(t, "start", leader)
		})
	}
}

func ack(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// consume takes messages and settles none.
func consume(t *testing.T, host, queue string, window int) (*amqp.Channel, <-chan amqp.Delivery) {
	t.Helper()
	ch := channel(t, host)
	if err := ch.Qos(window, 0, false); err != nil {
		t.Fatal(err)
	}
	ds, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	return ch, ds
}

// mirrorAll has a policy mirror the queues of a pattern to all nodes.
func mirrorAll(t *testing.T, host, pattern string) {
	t.Helper()
	body := fmt.Sprintf(`{"pattern":%q,"definition":{"ha-mode":"all"},"apply-to":"queues"}`, pattern)
	r, err := http.NewRequest(http.MethodPut, "http://"+host+":15672/api/policies/%2F/mirrored",
		strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("guest", "guest")
	r.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if answer.StatusCode >= 300 {
		t.Fatalf("a policy: %s", answer.Status)
	}
}
