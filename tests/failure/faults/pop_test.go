//go:build full

package faults

import (
	"context"
	"fmt"
	"testing"
	"time"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
)

// popper speaks to one node as RocketMQ's clients in pop mode do.
type popper struct{ *rocketclient.Caller }

func popAt(t *testing.T, host string) *popper {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	c, err := rocketclient.Dial(ctx, host+":10911", 1)
	if err != nil {
		t.Fatal(err)
	}
	return &popper{c.Callers[0]}
}

// ask sends a request, with names and values of its fields in turn.
// It fails the test if there is no response, and returns an error if the response code is not 0.
func (p *popper) ask(t *testing.T, code int, body string, fields ...any) (rocketclient.Response, error) {
	t.Helper()
	named := rocketclient.Fields{}
	for i := 0; i < len(fields); i += 2 {
		named[fields[i].(string)] = fmt.Sprint(fields[i+1])
	}
	resp, err := p.Call(code, named, []byte(body))
	if err != nil && resp.Code == 0 {
		t.Fatal(err)
	}
	return resp, err
}

// pop takes messages of broker-1 and gives how each is acknowledged, by its body.
func (p *popper) pop(t *testing.T) map[string][]any {
	t.Helper()
	c, _ := p.ask(t, wire.PopMessage, "", "consumerGroup", "cg", "topic", "taken", "queueId", -1, "maxMsgNums", 32,
		"invisibleTime", 6000, "pollTime", 3000, "bornTime", 0, "initMode", 0, "bname", "broker-1")
	got := map[string][]any{}
	for b := c.Body; len(b) > 0; {
		m, n, err := wire.ParseMessage(b)
		if err != nil {
			t.Fatal(err)
		}
		b = b[n:]
		got[string(m.Body)] = []any{"consumerGroup", "cg", "topic", "taken", "queueId", m.Queue, "offset", m.QueueOffset,
			"extraInfo", fmt.Sprintf("%d %d 6000 0 0 broker-1 %d %d", m.QueueOffset, c.Int("popTime"), m.Queue,
				m.QueueOffset)}
	}
	return got
}

// TestWhatWasTakenAndAcknowledgedOutlivesANode kills the node that consumers in pop mode took messages from. Those that
// were acknowledged, at another node, never come again; all others do, and so do messages that wait for their time.
func TestWhatWasTakenAndAcknowledgedOutlivesANode(t *testing.T) {
	c := dev(t, 3)
	first, third := popAt(t, c.Hosts[0]), popAt(t, c.Hosts[2])
	ok := func(_ rocketclient.Response, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ok(first.ask(t, wire.UpdateBrokerConfig, "enableDLegerCommitLog=true"))
	ok(first.ask(t, wire.CreateTopic, "", "topic", "taken", "defaultTopic", "TBW102", "readQueueNums", 2,
		"writeQueueNums", 2, "perm", 6, "topicFilterType", "SINGLE_TAG", "topicSysFlag", 0, "order", false))
	const n, late = 200, 20
	for i := range n + late {
		props := ""
		if i >= n {
			props = "TIMER_DELAY_MS\x014000\x02"
		}
		ok(first.ask(t, wire.SendMessageV2, fmt.Sprint("message ", i), "a", "pg", "b", "taken", "c", "TBW102", "d", 4,
			"e", i%2, "f", 0, "g", 0, "h", 0, "i", props))
	}
	c.Until(t, 3, c.Whole)
	acknowledged, seen := map[string]bool{}, map[string]int{}
	for len(seen) < n/2 {
		for body, receipt := range first.pop(t) {
			if seen[body]++; len(seen)%4 > 0 {
				ok(third.ask(t, wire.AckMessage, "", receipt...))
				acknowledged[body] = true
			}
		}
	}
	c.Do(t, "kill", 1)
	for end := time.Now().Add(30 * time.Second); len(acknowledged) < n+late; {
		if time.Now().After(end) {
			t.Fatalf("%d of %d messages came", len(acknowledged), n+late)
		}
		for body, receipt := range third.pop(t) {
			if acknowledged[body] {
				t.Errorf("%s was acknowledged and came again", body)
			}
			seen[body]++
			ok(third.ask(t, wire.AckMessage, "", receipt...))
			acknowledged[body] = true
		}
	}
	for body, times := range seen {
		if times > 2 {
			t.Errorf("%s came %d times", body, times)
		}
	}
}
