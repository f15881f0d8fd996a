//go:build full

package rocketmq

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
	"trine/tests/support/sequence"
)

// delayLevels makes all levels end within their step, except for one that outlasts the script.
const delayLevels, longLevel = "1s 2h 1s", 2

// timerDelays are the times of scheduled messages, relative to their send.
var timerDelays = map[string]time.Duration{"past": -time.Minute, "soon": 2 * time.Second, "far": time.Hour}

// transaction is a half message that has not been committed or rolled back.
type transaction struct {
	topic, body string
	fields      fields // of the request that ends it
}

func (s *session) send(c sequence.Command) {
	topic, body := c.Args[0], c.Args[2]
	f := rocketclient.SendFields(s.name("producer"), s.use(topic), number(c.Args[1]))
	f["defaultTopic"] = "none" // prevents automatic creation
	f["flag"], f["reconsumeTimes"] = cmp.Or(c.Options["flag"], "0"), cmp.Or(c.Options["reconsumed"], "0")
	if c.Has("limit") {
		f["maxReconsumeTimes"] = c.Options["limit"]
	}
	payload := []byte(body)
	if c.Has("batch") {
		f["batch"], payload = "true", s.batch(c)
	} else {
		f["properties"] = string(s.properties(c, body))
	}
	if c.Has("transaction") {
		f["sysFlag"] = decimal(wire.SysPrepared)
	}
	targets := []string{topic}
	if group, isRetry := strings.CutPrefix(topic, "%RETRY%"); isRetry {
		targets = append(targets, "%DLQ%"+group)
	}
	awaitMessages := s.watch(targets...)
	r := s.call(wire.SendMessage, f, payload)
	if !s.report(r) {
		return
	}
	for _, body := range bodies(c) {
		s.note("tagged", body, cmp.Or(c.Options["tag"], "none"))
	}
	switch {
	case c.Has("transaction"):
		s.printf("transaction %s", r.Field("transactionId"))
		s.note("confirmed", body, halfPlace+topic)
		s.transactions = append(s.transactions, transaction{topic, body, fields{"commitLogOffset": decimal(commitLogOffset(r)),
			"tranStateTableOffset": r.Field("queueOffset"), "msgId": s.prefix + body, "transactionId": s.prefix + body}})
	case c.Int("level", 0) == longLevel, c.Options["timer"] == "far":
		s.note("confirmed", body, delayedPlace+topic)
		s.delayed[topic] = append(s.delayed[topic], commitLogOffset(r))
	case c.Has("level"), c.Options["timer"] == "soon", len(targets) > 1: // the offset may be that of another topic
		s.note("confirmed", body, placeOf(topic))
		awaitMessages(1)
	default:
		s.printf("queue %s, offset %s, %d IDs", r.Field("queueId"), r.Field("queueOffset"), strings.Count(r.Field("msgId"), ",")+1)
		for _, body := range bodies(c) {
			s.note("confirmed", body, topic)
		}
		awaitMessages(c.Int("batch", 1))
	}
}

// commitLogOffset returns the position in the message ID that a send has returned.
func commitLogOffset(r rocketclient.Response) int64 {
	_, offset, err := wire.ParseMessageID([]byte(r.Field("msgId")))
	if err != nil {
		panic(err)
	}
	return offset
}

// bodies returns those of the messages that a send command contains.
func bodies(c sequence.Command) (all []string) {
	if !c.Has("batch") {
		return c.Args[2:3]
	}
	for i := range c.Int("batch", 0) {
		all = append(all, fmt.Sprint(c.Args[2], ".", i))
	}
	return all
}

// properties returns what the Java client sends for a message with the command's options.
func (s *session) properties(c sequence.Command, body string) []byte {
	props := wire.AppendProp(nil, wire.PropUniqueKey, s.prefix+body)
	props = wire.AppendProp(props, wire.PropWait, "true")
	for _, p := range [][2]string{{"tag", wire.PropTags}, {"n", "n"}, {"level", wire.PropDelay}, {"transaction", wire.PropTranMsg}} {
		if c.Has(p[0]) {
			props = wire.AppendProp(props, p[1], c.Options[p[0]])
		}
	}
	if c.Has("transaction") {
		props = wire.AppendProp(props, wire.PropProducerGroup, s.name("producer"))
	}
	if c.Has("timer") {
		props = wire.AppendProp(props, wire.PropDeliverMs, decimal(time.Now().Add(timerDelays[c.Options["timer"]]).UnixMilli()))
	}
	return props
}

func (s *session) batch(c sequence.Command) (b []byte) {
	for _, body := range bodies(c) {
		props := s.properties(c, body)
		for _, n := range []int{22 + len(body) + len(props), 0, 0, c.Int("flag", 0), len(body)} { // the zeros are the magic number and the CRC
			b = binary.BigEndian.AppendUint32(b, uint32(n))
		}
		b = append(binary.BigEndian.AppendUint16(append(b, body...), uint16(len(props))), props...)
	}
	return b
}

func (s *session) end(c sequence.Command) {
	if len(s.transactions) == 0 {
		return
	}
	i := number(c.Args[0]) % len(s.transactions)
	tx, verdict := s.transactions[i], c.Args[1]
	tx.fields["producerGroup"], tx.fields["fromTransactionCheck"] = s.name(cmp.Or(c.Options["producer"], "producer")), "false"
	tx.fields["commitOrRollback"] = decimal(map[string]int{"commit": wire.SysCommit, "rollback": wire.SysRollback}[verdict])
	awaitMessages := s.watch(tx.topic)
	if !s.report(s.call(wire.EndTransaction, tx.fields, nil)) {
		return
	}
	s.transactions = slices.Delete(s.transactions, i, i+1)
	s.note(verdict, tx.body, tx.topic)
	if verdict == "commit" {
		awaitMessages(1)
	}
}

func (s *session) sendBack(c sequence.Command) {
	group := c.Args[0]
	if len(s.pulled[group]) == 0 {
		return
	}
	m := s.pulled[group][len(s.pulled[group])-1-number(c.Args[1])%len(s.pulled[group])]
	f := fields{"group": s.name(group), "offset": decimal(m.Physical), "delayLevel": cmp.Or(c.Options["level"], "0"),
		"originMsgId": string(wire.Prop(m.Props, wire.PropUniqueKey)), "originTopic": string(m.Topic), "unitMode": "false"}
	if c.Has("limit") {
		f["maxReconsumeTimes"] = c.Options["limit"]
	}
	awaitMessages := s.watch("%RETRY%"+group, "%DLQ%"+group)
	if !s.report(s.call(wire.SendMessageBack, f, nil)) {
		return
	}
	s.note("confirmed", string(m.Body), retryPlace+group)
	awaitMessages(1)
}

// watch notes where the queues of some topics end. It returns a function that waits until they have grown by so many
// messages, and reports which have. RocketMQ adds even an ordinary message to its queue only after the response.
func (s *session) watch(topics ...string) func(count int) {
	var queues []fields
	for _, topic := range topics {
		for id := 0; id < maxQueues && (id == 0 || topic[0] != '%'); id++ {
			queues = append(queues, fields{"topic": s.use(topic), "queueId": decimal(id)})
		}
	}
	ends := func() (offsets []int, sum int) {
		for _, queue := range queues {
			end := int(max(s.call(wire.MaxOffset, queue, nil).Int("offset"), 0))
			offsets, sum = append(offsets, end), sum+end
		}
		return offsets, sum
	}
	before, total := ends()
	return func(count int) {
		var after []int
		s.await("the message", func() bool {
			var sum int
			after, sum = ends()
			return sum >= total+count
		})
		for i, queue := range queues {
			if after[i] != before[i] {
				s.printf("queue %s/%s ends at %d", queue["topic"], queue["queueId"], after[i])
			}
		}
	}
}
