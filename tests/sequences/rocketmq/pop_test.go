//go:build full

package rocketmq

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
	"trine/tests/support/sequence"
)

// orderedGroup pops in order.
const orderedGroup = "o"

// reviveTime is longer than RocketMQ needs to move a released message to its retry topic.
const reviveTime = 8 * time.Second

// delivery is a popped message that has not been acknowledged.
type delivery struct {
	topic, body string
	receipt     []string // start offset, pop time, invisible time, revive queue, retry flag, broker, queue, offset
}

// fields returns the fields of a request about the delivery.
func (d *delivery) fields(group string) fields {
	topic := d.topic
	if d.receipt[4] != "0" { // RocketMQ has redelivered it from a retry topic
		topic = "%RETRY%" + group + "_" + topic
	}
	return fields{"consumerGroup": group, "topic": topic, "queueId": d.receipt[6], "offset": d.receipt[7], "extraInfo": strings.Join(d.receipt, " ")}
}

// lookup returns the value for a key in a field such as startOffsetInfo, which has the form "0 KEY VALUE;...".
func lookup(field, key string) string {
	for item := range strings.SplitSeq(field, ";") {
		if value, ok := strings.CutPrefix(item, "0 "+key+" "); ok {
			return value
		}
	}
	return ""
}

// popOnce sends a pop request, and adds its messages to the results and to the group's deliveries.
func (s *session) popOnce(group, topic, queue string, c sequence.Command) rocketclient.Response {
	s.pops++
	f := fields{"consumerGroup": s.name(group), "topic": topic, "queueId": queue, "maxMsgNums": cmp.Or(c.Options["max"], "32"),
		"invisibleTime": decimal(time.Hour.Milliseconds()), "pollTime": "0", "bornTime": decimal(time.Now().UnixMilli()),
		"initMode": "0", "order": fmt.Sprint(group == orderedGroup), "attemptId": decimal(s.pops)}
	f["expType"], f["exp"] = filterOf(c)
	if c.Options["from"] == "end" {
		f["initMode"] = "1"
	}
	r := s.call(wire.PopMessage, f, nil)
	messages := decodeMessages(r.Body)
	slices.SortStableFunc(messages, func(a, b wire.Message) int { return cmp.Compare(a.Queue, b.Queue) })
	for _, m := range messages { // as the Java client does
		id, offset := decimal(m.Queue), decimal(m.QueueOffset)
		receipt := strings.Fields(string(wire.Prop(m.Props, wire.PropPopReceipt)))
		if len(receipt) == 0 {
			receipt = []string{lookup(r.Field("startOffsetInfo"), id), r.Field("popTime"), r.Field("invisibleTime"), r.Field("reviveQid"), "0", s.brokerName, id, offset}
		}
		counts := r.Field("orderCountInfo")
		count := cmp.Or(lookup(counts, "qo"+id+"%"+offset), lookup(counts, id), "0")
		if count == "0" {
			count = decimal(m.Reconsumed)
		}
		s.popped[group] = append(s.popped[group], delivery{topic, string(m.Body), receipt})
		s.printf("%s reconsumed=%s", m.Body, count)
		s.note("popped", string(m.Body), popPlace(group, topic))
	}
	return r
}

func (s *session) pop(c sequence.Command) {
	s.report(s.popOnce(c.Args[0], s.name(c.Args[1]), c.Args[2], c))
}

// popAll acknowledges all messages before each pop, because they would block the queues of an ordered group.
func (s *session) popAll(c sequence.Command) {
	group := c.Args[0]
	s.makeReadable(c.Args[1])
	for code := wire.Success; code == wire.Success; {
		for range len(s.popped[group]) {
			s.ack(sequence.Parse("ack " + group + " 0"))
		}
		code = s.popOnce(group, s.name(c.Args[1]), "-1", c).Code
	}
}

// selected returns the index of the delivery that a command refers to, or -1.
func (s *session) selected(c sequence.Command) int {
	deliveries := s.popped[c.Args[0]]
	if len(deliveries) == 0 {
		return -1
	}
	slices.SortStableFunc(deliveries, func(a, b delivery) int { return cmp.Compare(a.body, b.body) })
	return number(c.Args[1]) % len(deliveries)
}

func (s *session) ack(c sequence.Command) {
	group, i := c.Args[0], s.selected(c)
	if i < 0 {
		return
	}
	f := s.popped[group][i].fields(s.name(group))
	if s.report(s.call(wire.AckMessage, f, nil)) {
		s.popped[group] = slices.Delete(s.popped[group], i, i+1)
	}
	if c.Bool("twice") {
		s.report(s.call(wire.AckMessage, f, nil))
	}
}

func (s *session) setInvisibleTime(group string, d *delivery, duration time.Duration) bool {
	f := d.fields(s.name(group))
	f["invisibleTime"] = decimal(duration.Milliseconds())
	r := s.call(wire.ChangeInvisible, f, nil)
	if r.Code == wire.Success {
		copy(d.receipt, []string{f["offset"], r.Field("popTime"), r.Field("invisibleTime"), r.Field("reviveQid")})
	}
	return s.report(r)
}

func (s *session) extend(c sequence.Command) {
	if i := s.selected(c); i >= 0 {
		s.setInvisibleTime(c.Args[0], &s.popped[c.Args[0]][i], 2*time.Hour)
	}
}

// release makes one message visible. An ordered group gets a queue's messages again only together, so it releases all.
func (s *session) release(c sequence.Command) {
	group, i := c.Args[0], s.selected(c)
	if i < 0 {
		return
	}
	chosen := s.popped[group][i]
	var kept []delivery
	for j, d := range s.popped[group] {
		sameQueue := d.topic == chosen.topic && d.receipt[6] == chosen.receipt[6]
		if affected := j == i || group == orderedGroup && sameQueue; !affected || !s.setInvisibleTime(group, &d, time.Millisecond) {
			kept = append(kept, d)
		} else {
			s.note("confirmed", d.body, popPlace(group, d.topic))
		}
	}
	if len(kept) == len(s.popped[group]) {
		return
	}
	s.popped[group] = kept
	s.await("the redelivery", func() bool {
		r := s.popOnce(group, chosen.topic, "-1", c)
		if r.Code == wire.NoPermission {
			time.Sleep(reviveTime) // The redelivery cannot be observed, but must precede the next command.
		}
		returned := slices.ContainsFunc(s.popped[group][len(kept):], func(d delivery) bool { return d.body == chosen.body })
		return r.Code != wire.Success && (returned || r.Code != wire.PollingTimeout)
	})
	slices.Sort(s.results)
}
