//go:build full

package rocketmq

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
	"trine/tests/support/sequence"
)

const (
	maxQueues = 3
	// patience limits the wait for something that a broker has promised, such as a delayed message.
	patience = 30 * time.Second
	// scriptTimeout ends a script whose request gets no response.
	scriptTimeout = 10 * time.Minute
)

type fields = rocketclient.Fields

// commands has the function of each verb. An INDEX counts modulo the length of its list, and does nothing if that is
// empty. A FILTER is tag=EXPRESSION or sql=EXPRESSION, with underscores for spaces.
var commands = map[string]func(*session, sequence.Command){
	"topic":        (*session).setTopic,    // TOPIC read=N write=N [perm=N]
	"delete":       (*session).deleteTopic, // TOPIC
	"group":        (*session).setGroup,    // GROUP [retries=N] [consume=false]
	"delete-group": (*session).deleteGroup, // GROUP
	"lock":         (*session).lock,        // CLIENT GROUP TOPIC QUEUE,...
	"unlock":       (*session).lock,        // CLIENT GROUP TOPIC QUEUE,...
	"send":         (*session).send,        // TOPIC QUEUE BODY [OPTION...]
	"end":          (*session).end,         // INDEX commit|rollback [producer=GROUP]: ends an open transaction
	"send-back":    (*session).sendBack,    // GROUP INDEX [level=N] [limit=N]: returns a pulled message for a retry
	"pull":         (*session).pull,        // GROUP TOPIC QUEUE offset=N [max=N] [commit=N] [FILTER]
	"poll":         (*session).poll,        // TOPIC QUEUE [tag=x]: sends two messages while a pull waits for them
	"read":         (*session).read,        // TOPIC: makes all queues readable, and pulls their messages
	"view":         (*session).view,        // TOPIC: looks up the messages whose delay outlasts the script
	"commit":       (*session).commit,      // GROUP TOPIC QUEUE OFFSET
	"offset":       (*session).offset,      // GROUP TOPIC QUEUE [zero=false]
	"clone":        (*session).clone,       // GROUP GROUP TOPIC
	"reset":        (*session).reset,       // GROUP TOPIC to=start|end
	"range":        (*session).offsetRange, // TOPIC QUEUE
	"pop":          (*session).pop,         // GROUP TOPIC QUEUE [max=N] [from=end] [FILTER]
	"pop-all":      (*session).popAll,      // GROUP TOPIC [FILTER]: makes all queues readable, and pops and acknowledges everything
	"ack":          (*session).ack,         // GROUP INDEX [twice=true]: acknowledges a popped message
	"extend":       (*session).extend,      // GROUP INDEX: keeps it invisible
	"release":      (*session).release,     // GROUP INDEX [FILTER]: makes it visible, and pops all messages
	"fault":        (*session).changeNode,
}

// session runs a script on one broker. Its commands panic if a request gets no response, and the harness reports that.
type session struct {
	sequence.Broker
	prefix     string
	brokerName string
	address    string
	ctx        context.Context
	cancel     func()
	conn       *rocketclient.Conn
	results    []string
	notes      []string

	topics       []string // that may exist
	transactions []transaction
	delayed      map[string][]int64        // by topic: the commit log offsets of messages whose delay outlasts the script
	pulled       map[string][]wire.Message // by group
	popped       map[string][]delivery     // by group
	pops, polls  int                       // counts that make IDs unique
}

func open(broker sequence.Broker, prefix string) (sequence.Session, error) {
	s := &session{Broker: broker, prefix: prefix, brokerName: "broker-1", address: broker.Hosts[0] + ":10911",
		delayed: map[string][]int64{}, pulled: map[string][]wire.Message{}, popped: map[string][]delivery{}}
	if broker.Peer {
		s.brokerName, s.address = "broker-a", "127.0.0.11:10911"
	}
	s.ctx, s.cancel = context.WithTimeout(context.Background(), scriptTimeout)
	var err error
	if s.conn, err = rocketclient.Dial(s.ctx, s.address, 2); err != nil {
		s.cancel()
	}
	return s, err
}

func (s *session) Do(line string) error {
	s.results, s.notes = nil, nil
	c := sequence.Parse(line)
	if commands[c.Verb] == nil {
		return fmt.Errorf("unknown command %q", c.Verb)
	}
	commands[c.Verb](s, c)
	return nil
}

// Results does not wait, because each command waits for its own effects.
func (s *session) Results() ([]string, error) { return slices.Concat(s.results, s.notes), nil }

func (s *session) Close() {
	defer s.cancel()
	defer s.conn.Close()
	caller := s.conn.Callers[0]
	for _, topic := range s.topics {
		_, _ = caller.Call(wire.DeleteTopic, fields{"topic": topic}, nil)
		for node := 2; node <= len(s.Hosts) && topic[0] == '%'; node++ { // every broker has a part of a retry topic
			_, _ = caller.Call(wire.DeleteTopic, fields{"topic": topic, "bname": fmt.Sprint("broker-", node)}, nil)
		}
	}
	for _, group := range []string{"g", "h", "p", "o", reader} {
		_, _ = caller.Call(wire.DeleteGroup, fields{"groupName": s.name(group), "cleanOffset": "true"}, nil)
	}
}

// changeNode continues on another node that is up, as a client does whose route has changed.
func (s *session) changeNode(sequence.Command) {
	for _, host := range s.Hosts[1:] {
		if conn, err := rocketclient.Dial(s.ctx, host+":10921", 2); err == nil { // the port of broker-1 on other nodes
			s.conn.Close()
			s.conn = conn
			return
		}
	}
}

// name adds the prefix to the name of a topic or a group, or to the group's name in that of a retry topic.
func (s *session) name(short string) string {
	at := strings.LastIndex(short, "%") + 1
	return short[:at] + s.prefix + short[at:]
}

// use returns the name of a topic that a request may create.
func (s *session) use(topic string) string {
	if name := s.name(topic); !slices.Contains(s.topics, name) {
		s.topics = append(s.topics, name)
	}
	return s.name(topic)
}

// call sends a request. A body other than bytes is sent as JSON. The response is valid until the next call.
func (s *session) call(code int, f fields, body any) rocketclient.Response {
	encoded, isBytes := body.([]byte)
	if !isBytes && body != nil {
		encoded = wire.Encode(body)
	}
	r, err := s.conn.Callers[0].Call(code, f, encoded)
	if err != nil && r.Code == wire.Success {
		panic(err)
	}
	return r
}

func (s *session) printf(format string, args ...any) {
	s.results = append(s.results, fmt.Sprintf(format, args...))
}

// note tells the accounting about a message.
func (s *session) note(event, body, place string) {
	s.notes = append(s.notes, sequence.NotePrefix+event+" "+body+" "+place)
}

// report adds the code of a response and the given fields to the results, and reports whether the request succeeded.
func (s *session) report(r rocketclient.Response, names ...string) bool {
	text := fmt.Sprint("code ", r.Code)
	for _, name := range names {
		if value := r.Field(name); value != "" {
			text += " " + name + "=" + value
		}
	}
	s.printf("%s", text)
	return r.Code == wire.Success
}

// await waits for an effect that follows a response.
func (s *session) await(what string, done func() bool) {
	deadline := time.Now().Add(patience)
	for pause := time.Millisecond; !done(); pause = min(2*pause, 200*time.Millisecond) {
		if time.Now().After(deadline) {
			s.printf("timed out waiting for %s", what)
			return
		}
		time.Sleep(pause)
	}
}

func number(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		panic(err)
	}
	return n
}

func decimal[T int | int32 | int64](n T) string { return strconv.FormatInt(int64(n), 10) }

func (s *session) setTopic(c sequence.Command) {
	f := rocketclient.TopicFields(s.use(c.Args[0]), c.Int("read", 0))
	f["writeQueueNums"], f["perm"] = c.Options["write"], cmp.Or(c.Options["perm"], "6")
	s.report(s.call(wire.CreateTopic, f, nil))
}

func (s *session) deleteTopic(c sequence.Command) {
	topic := s.name(c.Args[0])
	s.report(s.call(wire.DeleteTopic, fields{"topic": topic}, nil))
	// RocketMQ keeps a deleted topic's messages in its commit log, and finds them by their IDs until that is deleted too.
	delete(s.delayed, c.Args[0])
	s.transactions = slices.DeleteFunc(s.transactions, func(tx transaction) bool { return tx.topic == c.Args[0] })
	for group := range s.pulled {
		s.pulled[group] = slices.DeleteFunc(s.pulled[group], func(m wire.Message) bool { return string(m.Topic) == topic })
	}
	for group := range s.popped {
		s.popped[group] = slices.DeleteFunc(s.popped[group], func(d delivery) bool { return d.topic == topic })
	}
}

func (s *session) setGroup(c sequence.Command) {
	s.report(s.call(wire.UpdateGroup, nil, map[string]any{"groupName": s.name(c.Args[0]), "retryMaxTimes": c.Int("retries", 16),
		"consumeEnable": c.Options["consume"] != "false", "retryQueueNums": 1}))
}

func (s *session) deleteGroup(c sequence.Command) {
	s.report(s.call(wire.DeleteGroup, fields{"groupName": s.name(c.Args[0]), "cleanOffset": "true"}, nil))
	delete(s.popped, c.Args[0])
}

func (s *session) lock(c sequence.Command) {
	var queues []map[string]any
	for id := range strings.SplitSeq(c.Args[3], ",") {
		queues = append(queues, map[string]any{"topic": s.name(c.Args[2]), "brokerName": s.brokerName, "queueId": number(id)})
	}
	body := map[string]any{"clientId": c.Args[0], "consumerGroup": s.name(c.Args[1]), "mqSet": queues}
	if c.Verb == "unlock" {
		s.report(s.call(wire.UnlockQueues, nil, body))
		return
	}
	r := s.call(wire.LockQueues, nil, body)
	if !s.report(r) {
		return
	}
	var granted struct{ LockOKMQSet []struct{ QueueID int } }
	if err := json.Unmarshal(r.Body, &granted); err != nil {
		panic(err)
	}
	for _, queue := range granted.LockOKMQSet {
		s.printf("locked %d", queue.QueueID)
	}
	slices.Sort(s.results)
}
