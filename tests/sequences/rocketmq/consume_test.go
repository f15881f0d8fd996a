//go:build full

package rocketmq

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
	"trine/tests/support/sequence"
)

// reader is the group of pulls that no other command affects.
const reader = "reader"

// variableProperties contain times, addresses or the names of clusters. Only their presence is compared.
var variableProperties = []string{wire.PropCluster, wire.PropOriginID, wire.PropDeliverMs, wire.PropTimerOut, wire.PropTimerEnqueue, wire.PropTimerDequeue}

func decodeMessages(body []byte) (messages []wire.Message) {
	for body = slices.Clone(body); len(body) > 0; {
		m, size, err := wire.ParseMessage(body)
		if err != nil {
			panic(err)
		}
		messages, body = append(messages, m), body[size:]
	}
	return messages
}

func describe(m wire.Message) string {
	var props []string
	wire.EachProp(m.Props, func(name, value []byte) bool {
		if slices.Contains(variableProperties, string(name)) {
			props = append(props, string(name))
		} else {
			props = append(props, fmt.Sprintf("%s=%s", name, value))
		}
		return true
	})
	slices.Sort(props)
	props = slices.Compact(props) // RocketMQ repeats a property of a batch, and clients put them in a map
	return fmt.Sprintf("%s at %s/%d/%d flag=%d sysFlag=%d reconsumed=%d %s",
		m.Body, m.Topic, m.Queue, m.QueueOffset, m.Flag, m.SysFlag, m.Reconsumed, strings.Join(props, " "))
}

// filterOf returns the type and the expression of a command's filter.
func filterOf(c sequence.Command) (kind, expression string) {
	if c.Has("sql") {
		return "SQL92", strings.ReplaceAll(c.Options["sql"], "_", " ")
	}
	return "TAG", cmp.Or(c.Options["tag"], "*")
}

func (s *session) queueFields(group, topic, queue string) fields {
	return fields{"consumerGroup": s.name(group), "topic": s.name(topic), "queueId": queue}
}

func (s *session) pullFields(group, topic string, queue, offset int, c sequence.Command) fields {
	f := rocketclient.PullFields(s.name(group), s.name(topic), queue, int64(offset), 0)
	f["sysFlag"], f["maxMsgNums"] = decimal(wire.PullSubscription), cmp.Or(c.Options["max"], "32")
	f["expressionType"], f["subscription"] = filterOf(c)
	return f
}

func (s *session) reportPull(r rocketclient.Response) []wire.Message {
	s.report(r, "nextBeginOffset", "minOffset", "maxOffset")
	messages := decodeMessages(r.Body)
	for _, m := range messages {
		s.printf("%s", describe(m))
	}
	return messages
}

func (s *session) pull(c sequence.Command) {
	group := c.Args[0]
	f := s.pullFields(group, c.Args[1], number(c.Args[2]), c.Int("offset", 0), c)
	if c.Has("commit") {
		f["sysFlag"], f["commitOffset"] = decimal(wire.PullSubscription|wire.PullCommit), c.Options["commit"]
	}
	r := s.call(wire.PullMessage, f, nil)
	s.pulled[group] = append(s.pulled[group], s.reportPull(r)...)
	if served := []int{wire.Success, wire.PullNotFound, wire.PullRetryNow, wire.PullOffsetMoved}; c.Has("commit") && slices.Contains(served, r.Code) {
		committed := func() string { return s.call(wire.QueryConsumerOffset, f, nil).Field("offset") }
		s.printf("committed %s", cmp.Or(committed(), "nothing"))
		s.await("the commit", func() bool { return committed() == c.Options["commit"] }) // the previous release is later
	}
}

// poll checks that a waiting pull returns the first message that matches. Every filter matches the second one.
func (s *session) poll(c sequence.Command) {
	topic, queue := c.Args[0], c.Args[1]
	var config struct{ ReadQueueNums, WriteQueueNums, Perm int }
	_ = json.Unmarshal(s.call(wire.TopicConfig, fields{"topic": s.name(topic)}, nil).Body, &config) // empty if the topic does not exist
	if number(queue) >= min(config.ReadQueueNums, config.WriteQueueNums) || config.Perm != wire.PermRead|wire.PermWrite {
		return
	}
	end := s.call(wire.MaxOffset, s.queueFields(reader, topic, queue), nil).Int("offset")
	f := s.pullFields(reader, topic, number(queue), int(end), c)
	f["sysFlag"], f["suspendTimeoutMillis"], f["maxMsgNums"] = decimal(wire.PullSubscription|wire.PullSuspend), decimal(patience.Milliseconds()), "1"
	response := make(chan rocketclient.Response, 1)
	go func() {
		r, _ := s.conn.Callers[1].Call(wire.PullMessage, f, nil) // the next request reports a closed connection
		if r.Code == wire.PullRetryNow {
			f["queueOffset"] = r.Field("nextBeginOffset")
			r, _ = s.conn.Callers[1].Call(wire.PullMessage, f, nil)
		}
		response <- r
	}()
	for _, tag := range []string{"z", "x"} {
		s.polls++
		s.send(sequence.Parse(fmt.Sprintf("send %s %s w%d tag=%s", topic, queue, s.polls, tag)))
	}
	r := <-response
	s.report(r, "nextBeginOffset")
	for _, m := range decodeMessages(r.Body) {
		s.printf("%s", describe(m))
	}
}

func (s *session) makeReadable(topic string) {
	s.setTopic(sequence.Parse(fmt.Sprintf("topic %s read=%d write=%[2]d", topic, maxQueues)))
}

func (s *session) read(c sequence.Command) {
	topic, queues := c.Args[0], 1
	if topic[0] != '%' {
		queues = maxQueues
		s.makeReadable(topic)
	}
	for queue := range queues {
		for offset := 0; ; {
			r := s.call(wire.PullMessage, s.pullFields(reader, topic, queue, offset, c), nil)
			for _, m := range decodeMessages(r.Body) {
				s.printf("%s", describe(m))
			}
			if offset = int(r.Int("nextBeginOffset")); r.Code != wire.Success {
				break
			}
		}
	}
}

func (s *session) view(c sequence.Command) {
	for _, offset := range s.delayed[c.Args[0]] {
		if r := s.call(wire.ViewMessage, fields{"topic": s.name(c.Args[0]), "offset": decimal(offset)}, nil); s.report(r) {
			s.printf("%s", describe(decodeMessages(r.Body)[0]))
		}
	}
}

func (s *session) commit(c sequence.Command) {
	f := s.queueFields(c.Args[0], c.Args[1], c.Args[2])
	f["commitOffset"] = c.Args[3]
	s.report(s.call(wire.UpdateConsumerOffset, f, nil))
}

func (s *session) offset(c sequence.Command) {
	f := s.queueFields(c.Args[0], c.Args[1], c.Args[2])
	f["setZeroIfNotFound"] = cmp.Or(c.Options["zero"], "true")
	s.report(s.call(wire.QueryConsumerOffset, f, nil), "offset")
}

func (s *session) clone(c sequence.Command) {
	s.report(s.call(wire.CloneOffsets, fields{"srcGroup": s.name(c.Args[0]), "destGroup": s.name(c.Args[1]), "topic": s.name(c.Args[2]), "offline": "true"}, nil))
}

func (s *session) reset(c sequence.Command) {
	group, topic := c.Args[0], c.Args[1]
	f := fields{"group": s.name(group), "topic": s.name(topic), "isForce": "true", "queueId": "-1",
		"timestamp": map[string]string{"start": "0", "end": "-1"}[c.Options["to"]]}
	if !s.report(s.call(wire.ResetOffsets, f, nil)) {
		return
	}
	s.popped[group] = slices.DeleteFunc(s.popped[group], func(d delivery) bool { return d.topic == s.name(topic) })
	// A reset is pending until a consumer pulls. Trine needs a second pull if the first one was from another offset.
	for queue := 0; (group == "g" || group == "h") && queue < maxQueues; queue++ {
		s.call(wire.PullMessage, s.pullFields(group, topic, queue, 0, c), nil)
		if !s.Peer {
			s.call(wire.PullMessage, s.pullFields(group, topic, queue, 0, c), nil)
		}
	}
}

func (s *session) offsetRange(c sequence.Command) {
	f := s.queueFields(reader, c.Args[0], c.Args[1])
	s.report(s.call(wire.MinOffset, f, nil), "offset")
	s.report(s.call(wire.MaxOffset, f, nil), "offset")
	for _, stamp := range []time.Time{time.Unix(1, 0), time.Now().Add(time.Hour)} {
		for _, f["boundaryType"] = range []string{"LOWER", "UPPER"} {
			f["timestamp"] = decimal(stamp.UnixMilli())
			s.report(s.call(wire.SearchOffset, f, nil), "offset")
		}
	}
}
