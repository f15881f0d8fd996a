//go:build full

package faults

import (
	"bytes"
	"fmt"
	"net"
	"testing"
	"time"

	"trine/internal/protocol/rocketmq/wire"
)

// popper speaks to one node as RocketMQ's clients in pop mode do.
type popper struct {
	net.Conn
	in     []byte
	opaque int32
}

func popAt(t *testing.T, host string) *popper {
	t.Helper()
	c, err := net.Dial("tcp", host+":10911")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return &popper{Conn: c}
}

// ask sends a request, with names and values of its fields in turn.
func (p *popper) ask(t *testing.T, code int, body string, fields ...any) *wire.Command {
	t.Helper()
	p.opaque++
	var w wire.Writer
	w.Begin(wire.JSON, code, p.opaque, 0, "")
	for i := 0; i < len(fields); i += 2 {
		w.Str(fields[i].(string), fmt.Sprint(fields[i+1]))
	}
	w.Body()
	w.B = append(w.B, body...)
	w.End()
	if _, err := p.Write(w.B); err != nil {
		t.Fatal(err)
	}
	_ = p.SetReadDeadline(time.Now().Add(40 * time.Second))
	for {
		n, err := wire.FrameSize(p.in)
		if err == nil && n > 0 && n <= len(p.in) {
			c := &wire.Command{}
			err = c.Parse(bytes.Clone(p.in[:n]))
			if p.in = p.in[n:]; err == nil && c.Opaque == p.opaque {
				return c
			}
		}
		if err == nil {
			b := make([]byte, 64<<10)
			n, err = p.Read(b)
			p.in = append(p.in, b[:n]...)
		}
		if err != nil {
			t.Fatalf("request %d: %v", code, err)
		}
	}
}

// pop takes messages of broker-1 and gives how each is acknowledged, by its body.
func (p *popper) pop(t *testing.T) map[string][]any {
	t.Helper()
	c := p.ask(t, wire.PopMessage, "", "consumerGroup", "cg", "topic", "taken", "queueId", -1, "maxMsgNums", 32,
		"invisibleTime", 6000, "pollTime", 3000, "bornTime", 0, "initMode", 0, "bname", "broker-1")
	got := map[string][]any{}
	for b := c.Body; len(b) > 0; {
		m, n, err := wire.ParseMessage(b)
		if err != nil {
			t.Fatal(err)
		}
		b = b[n:]
		got[string(m.Body)] = []any{"consumerGroup", "cg", "topic", "taken", "queueId", m.Queue, "offset", m.QueueOffset,
			"extraInfo", fmt.Sprintf("%d %s 6000 0 0 broker-1 %d %d", m.QueueOffset, c.Str("popTime"), m.Queue,
				m.QueueOffset)}
	}
	return got
}

// TestWhatWasTakenAndAcknowledgedOutlivesANode kills the node that consumers in pop mode took messages from. Those that
// were acknowledged, at another node, never come again; all others do, and so do messages that wait for their time.
func TestWhatWasTakenAndAcknowledgedOutlivesANode(t *testing.T) {
	c := dev(t, 3)
	first, third := popAt(t, c.Hosts[0]), popAt(t, c.Hosts[2])
	ok := func(a *wire.Command) {
		t.Helper()
		if a.Code != wire.Success {
			t.Fatalf("answer %d: %s", a.Code, a.Remark)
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
