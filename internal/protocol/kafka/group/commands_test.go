package group

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/group/assign"
	"trine/internal/protocol/kafka/group/consumer"
)

// cluster is the environment of a scripted coordinator. A topic's name is one letter, which is also its ID.
type cluster struct {
	partitions map[string]int32
	version    uint64
	histories  map[string]core.Revision
	settings   map[string]string // of every group
}

func (c *cluster) Version() uint64 { return c.version }

func (c *cluster) Topic(name string) (assign.Topic, bool) {
	if c.partitions[name] == 0 {
		return assign.Topic{}, false
	}
	return assign.Topic{ID: [16]byte{name[0]}, Partitions: c.partitions[name]}, true
}

func (c *cluster) Name(id [16]byte) (string, bool) {
	name := string(id[:1])
	return name, c.partitions[name] > 0
}

// newScriptedStory returns a story with the topics t and u, which have four and two partitions.
func newScriptedStory(cfg Config) *story {
	c := &cluster{map[string]int32{"t": 4, "u": 2}, 1, map[string]core.Revision{}, map[string]string{}}
	cfg.SessionMsMin, cfg.Topics = 1000, c
	cfg.Told = func(string) map[string]string { return c.settings }
	s := newStory(cfg)
	s.cluster = c
	s.drain()
	return s
}

// command is a line of a story: a name, optionally the sender, and arguments such as "stable" or "offset=5".
type command struct {
	name, who string
	args      map[string]string
	unused    map[string]bool
}

func parseCommand(line string) command {
	words := strings.Fields(line)
	c := command{name: words[0], args: map[string]string{}, unused: map[string]bool{}}
	for i, word := range words[1:] {
		name, value, hasValue := strings.Cut(word, "=")
		if c.args[name] = value; i == 0 && !hasValue {
			c.who = name
		} else {
			c.unused[name] = true
		}
	}
	return c
}

func (c command) optional(name string) *string {
	delete(c.unused, name)
	if value, ok := c.args[name]; ok {
		return &value
	}
	return nil
}

func (c command) has(name string) bool { return c.optional(name) != nil }

func (c command) text(name, otherwise string) string {
	if c.has(name) {
		return c.args[name]
	}
	return otherwise
}

func (c command) number(name string, otherwise int32) int32 {
	n, err := strconv.Atoi(c.text(name, fmt.Sprint(otherwise)))
	if err != nil {
		panic(err)
	}
	return int32(n)
}

// list returns nil only if there is neither an argument nor a default.
func (c command) list(name string, otherwise ...string) []string {
	if !c.has(name) {
		return otherwise
	}
	return strings.FieldsFunc(c.args[name], func(r rune) bool { return r == ',' })
}

func (c command) group() string { return c.text("group", "g") }

func (c command) version(otherwise int32) int16 { return int16(c.number("version", otherwise)) }

// eachTopic visits the partitions in a text such as "t012+u0".
func eachTopic(text string, visit func(topic string, partitions []int32)) {
	for _, word := range strings.FieldsFunc(text, func(r rune) bool { return r == '+' }) {
		var partitions []int32
		for _, digit := range word[1:] {
			partitions = append(partitions, digit-'0')
		}
		visit(word[:1], partitions)
	}
}

// run executes a command, and returns the replies and questions that it causes.
func (s *story) run(t *testing.T, c command) []string {
	t.Helper()
	s.lines = nil
	if build := requestBuilders[c.name]; build != nil {
		var outdated []Outdated
		q := Request{Request: build(s, c), Restore: c.has("restore")}
		if visible := c.optional("sees"); visible != nil {
			q.Sees = func(topic string) bool { return topic == *visible }
		}
		if c.has("outdated") {
			q.Outdated = &outdated
		}
		if s.send(c.who, q); outdated != nil {
			s.lines = append(s.lines, "outdated "+showOutdated(outdated))
		}
	} else if !s.control(t, c) {
		t.Fatalf("unknown command %q", c.name)
	}
	if len(c.unused) > 0 {
		t.Fatalf("%s: unknown arguments %v", c.name, c.unused)
	}
	if problem := s.inconsistency(); problem != "" {
		t.Fatalf("after %s %s %v: %s", c.name, c.who, c.args, problem)
	}
	return s.lines
}

// control executes the commands that are not requests of clients.
func (s *story) control(t *testing.T, c command) (known bool) {
	switch c.name {
	case "config":
		s.configure(t, c)
	case "group-setting":
		s.cluster.settings[c.who] = c.text("value", "")
	case "topic": // 0 partitions delete it
		s.cluster.partitions[c.who] = c.number("partitions", 0)
		s.cluster.version++
	case "topic-gone":
		s.step(statemachine.Event{What: TopicGone(c.text("topic", "t"))})
	case "truncate":
		if s.cluster.histories[c.who] = core.Revision(c.number("history", 0)); !c.has("unnoticed") {
			s.step(statemachine.Event{What: Truncated{}})
		}
	case "commit-transaction", "abort-transaction":
		q := &Ending{Producer: int64(c.number("producer", 0)), As: record.Abort}
		if c.name == "commit-transaction" {
			q.As = record.Commit
		}
		s.post(fmt.Sprint("producer ", q.Producer), statemachine.Event{What: q})
	case "end-sessions":
		s.step(statemachine.Event{What: EndSessions{}})
	case "reads":
		s.post("", statemachine.Event{What: ReadBy(c.group())})
	case "step-clock":
		s.now = s.now.Stepped(core.Stamp(c.number("ms", 0)))
	case "pass":
		s.pass(core.Time(c.number("ms", 0)) * core.Millisecond)
	case "hold":
		s.hold = true
	case "written": // ends the writes that are held; with "hold", the next ones are held too
		s.hold = c.has("hold")
		var err error
		if c.has("refused") {
			err = core.Fail("append", core.NotLeader, "another node leads")
		}
		s.written(err)
		s.drain()
	case "answer":
		s.answer(c)
	case "take-over":
		s.takeOver()
	case "details": // all fields of the last reply
		s.lines = append(s.lines, s.details(s.last))
	case "notes": // the reasons that were logged
		for _, note := range s.notes {
			words := strings.Fields(note)
			for i := range words {
				words[i] = s.name(words[i])
			}
			s.lines = append(s.lines, strings.Join(words, " "))
		}
		s.notes = nil
	case "records": // how many were written since the last count
		if !c.has("reset") {
			s.lines = append(s.lines, fmt.Sprint(s.log.next-s.counted))
		}
		s.counted = s.log.next
	case "timer": // milliseconds until the next one
		s.lines = append(s.lines, fmt.Sprint(int64((s.wakeAt-s.now.Mono)/core.Millisecond)))
	case "positions":
		s.r.Machine().(*Coordinator).Positions(func(name, kind string, committed []Position) {
			s.lines = append(s.lines, fmt.Sprint(name, " ", kind, " ", committed))
		})
	default:
		return false
	}
	return true
}

// configure restarts the story with other settings. Arguments that contain a period are Kafka's broker settings.
func (s *story) configure(t *testing.T, c command) {
	cfg := Config{InitialDelay: core.Time(c.number("delay", 0)) * core.Millisecond, SizeMax: int(c.number("size", 0)),
		RetentionMs: int64(c.number("retention", 0))}
	if c.has("histories") {
		cfg.History = func(topic string, _ int32) core.Revision { return s.cluster.histories[topic] }
	}
	for name := range c.unused {
		if err := cfg.Set(name, c.text(name, "")); err != nil {
			t.Fatal(err)
		}
	}
	*s = *newScriptedStory(cfg)
}

// answer answers the coordinator's oldest question, as its host would.
func (s *story) answer(c command) {
	question := s.questions[0]
	s.questions = s.questions[1:]
	var answer any
	switch q := question.What.(type) {
	case States:
		codes := make([]int16, c.number("count", int32(len(q.Parts))))
		for i, text := range c.list("codes") {
			n, _ := strconv.Atoi(text)
			codes[i] = int16(n)
		}
		answer = codes
	case Resolve:
		found := Resolved{Matches: map[string][]string{}, Version: s.cluster.version}
		for _, pattern := range q.Patterns {
			re, _ := consumer.Compile(pattern)
			found.Matches[pattern] = nil
			for topic, n := range s.cluster.partitions {
				if n > 0 && re.MatchString(topic) && (q.Sees == nil || q.Sees(topic)) {
					found.Matches[pattern] = append(found.Matches[pattern], topic)
				}
			}
		}
		answer = found
	case CheckRange:
		start := int64(c.number("start", 0))
		answer = slices.DeleteFunc(q, func(o StoredOffset) bool { return o.Offset >= start })
	case Rewind:
		for i := 0; i < len(q) && c.has("end"); i++ {
			*q[i].Offset, q[i].History = min(*q[i].Offset, int64(c.number("end", 0))), s.cluster.histories[q[i].Topic]
		}
		answer = q
	}
	if c.has("lost") {
		answer = nil
	}
	s.r.Answered(s.now, question.Token, answer)
	s.drain()
}

// requestBuilders has a function for each command that sends a request.
var requestBuilders = map[string]func(*story, command) kmsg.Request{
	"join":        (*story).joinRequest,
	"sync":        (*story).syncRequest,
	"leave":       (*story).leaveRequest,
	"commit":      (*story).commitRequest,
	"send-offset": (*story).txnCommitRequest,
	"committed":   (*story).fetchRequest,
	"heartbeat":   (*story).consumerHeartbeatRequest,
	"beat": func(s *story, c command) kmsg.Request {
		return &kmsg.HeartbeatRequest{Group: "g", Generation: c.number("generation", 0), MemberID: s.ids[c.who], InstanceID: c.optional("instance")}
	},
	"describe": func(_ *story, c command) kmsg.Request {
		return &kmsg.DescribeGroupsRequest{Version: c.version(6), Groups: []string{c.group()}}
	},
	"consumers": func(_ *story, c command) kmsg.Request {
		return &kmsg.ConsumerGroupDescribeRequest{Groups: []string{c.group()}}
	},
	"list": func(_ *story, c command) kmsg.Request {
		return &kmsg.ListGroupsRequest{StatesFilter: c.list("state"), TypesFilter: c.list("type")}
	},
	"delete": func(_ *story, c command) kmsg.Request { return &kmsg.DeleteGroupsRequest{Groups: c.list("group", "g")} },
	"delete-offsets": func(_ *story, c command) kmsg.Request {
		q := &kmsg.OffsetDeleteRequest{Group: c.group()}
		eachTopic(c.text("of", "t0"), func(topic string, partitions []int32) {
			t := kmsg.OffsetDeleteRequestTopic{Topic: topic}
			for _, p := range partitions {
				t.Partitions = append(t.Partitions, kmsg.OffsetDeleteRequestTopicPartition{Partition: p})
			}
			q.Topics = append(q.Topics, t)
		})
		return q
	},
	"share": func(_ *story, c command) kmsg.Request {
		return &kmsg.ShareGroupHeartbeatRequest{GroupID: c.group(), MemberID: c.who, MemberEpoch: c.number("epoch", 0),
			RackID: c.optional("rack"), SubscribedTopicNames: c.list("topics")}
	},
	"shares": func(_ *story, c command) kmsg.Request {
		return &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{c.group()}}
	},
	"alter-shares": func(_ *story, c command) kmsg.Request {
		q := &kmsg.AlterShareGroupOffsetsRequest{GroupID: c.group()}
		eachTopic(c.text("of", "t0"), func(topic string, partitions []int32) {
			t := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: topic}
			for _, p := range partitions {
				t.Partitions = append(t.Partitions,
					kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: c.number("partition", p), StartOffset: 7})
			}
			q.Topics = append(q.Topics, t)
		})
		return q
	},
	"delete-shares": func(_ *story, c command) kmsg.Request {
		q := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: c.group()}
		for _, topic := range c.list("topics", "t") {
			q.Topics = append(q.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: topic})
		}
		return q
	},
}

// joinRequest sends a subscription as the metadata of each protocol if the command has topics.
func (s *story) joinRequest(c command) kmsg.Request {
	if c.has("anew") {
		delete(s.ids, c.who)
	}
	q := &kmsg.JoinGroupRequest{Version: c.version(9), Group: c.group(), MemberID: s.ids[c.who], InstanceID: c.optional("instance"),
		ProtocolType: c.text("type", protocolConsumer), Reason: c.optional("reason"),
		SessionTimeoutMillis: c.number("session", 10_000), RebalanceTimeoutMillis: c.number("rebalance", 30_000)}
	subscription := kmsg.ConsumerMemberMetadata{Version: 3, Topics: c.list("topics"), Rack: c.optional("rack")}
	eachTopic(c.text("owns", ""), func(topic string, partitions []int32) {
		subscription.OwnedPartitions = append(subscription.OwnedPartitions,
			kmsg.ConsumerMemberMetadataOwnedPartition{Topic: topic, Partitions: partitions})
	})
	for _, p := range c.list("protocols", "range") {
		name, metadata, hasMetadata := strings.Cut(p, ":")
		if !hasMetadata && subscription.Topics != nil {
			metadata = string(subscription.AppendTo(nil))
		}
		q.Protocols = append(q.Protocols, kmsg.JoinGroupRequestProtocol{Name: name, Metadata: []byte(metadata)})
	}
	if q.MemberID == "" {
		s.ids[c.who] = fmt.Sprintf("%s-%d", c.text("instance", "c"), s.id+1)
	}
	return q
}

// syncRequest encodes assignments that begin with the topic t, and passes on others as they are.
func (s *story) syncRequest(c command) kmsg.Request {
	q := &kmsg.SyncGroupRequest{Group: "g", Generation: c.number("generation", 0), MemberID: s.ids[c.who],
		InstanceID: c.optional("instance"), ProtocolType: c.optional("type"), Protocol: c.optional("protocol")}
	for _, pair := range c.list("give") {
		who, text, _ := strings.Cut(pair, ":")
		if text[0] == 't' {
			a := kmsg.ConsumerMemberAssignment{UserData: []byte(c.text("user-data", ""))}
			eachTopic(text, func(topic string, partitions []int32) {
				a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: topic, Partitions: partitions})
			})
			text = string(a.AppendTo(nil))
		}
		q.GroupAssignment = append(q.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: s.ids[who], MemberAssignment: []byte(text)})
	}
	return q
}

func (s *story) leaveRequest(c command) kmsg.Request {
	q := &kmsg.LeaveGroupRequest{Version: c.version(3), Group: "g"}
	if q.Version < 3 {
		q.MemberID = s.ids[c.who]
		return q
	}
	for _, who := range c.list("members", c.who) {
		q.Members = append(q.Members, kmsg.LeaveGroupRequestMember{MemberID: s.ids[who], InstanceID: c.optional("instance"), Reason: c.optional("reason")})
	}
	return q
}

// offsetMetadata returns the metadata of an offset. "long" exceeds the default limit.
func (c command) offsetMetadata() *string {
	if c.has("long") {
		return new(strings.Repeat("x", 5000))
	}
	if c.has("repeat") {
		return new(strings.Repeat(c.text("metadata", "x"), int(c.number("repeat", 0))))
	}
	return c.optional("metadata")
}

// commitRequest adds partition 9 with too much metadata for the argument "and-long".
func (s *story) commitRequest(c command) kmsg.Request {
	partitions := []kmsg.OffsetCommitRequestTopicPartition{{Partition: c.number("partition", 0), Offset: int64(c.number("offset", 0)),
		LeaderEpoch: c.number("leader-epoch", -1), Metadata: c.offsetMetadata()}}
	if c.has("and-long") {
		partitions = append(partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: 9, Metadata: new(strings.Repeat("x", 5000))})
	}
	return &kmsg.OffsetCommitRequest{Version: c.version(8), Group: c.group(), MemberID: s.ids[c.who], InstanceID: c.optional("instance"),
		Generation: c.number("generation", -1), RetentionTimeMillis: int64(c.number("retention", -1)),
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: c.text("topic", "t"), Partitions: partitions}}}
}

func (s *story) txnCommitRequest(c command) kmsg.Request {
	partition := kmsg.TxnOffsetCommitRequestTopicPartition{Partition: c.number("partition", 0), Offset: int64(c.number("offset", 0)),
		LeaderEpoch: -1, Metadata: c.offsetMetadata()}
	return &kmsg.TxnOffsetCommitRequest{Version: 3, Group: c.group(), ProducerID: int64(c.number("producer", 0)),
		Generation: c.number("generation", -1), MemberID: s.ids[c.who], InstanceID: c.optional("instance"),
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: c.text("topic", "t"), Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{partition}}}}
}

// fetchRequest asks for all offsets, unless the command names partitions or requires stable offsets.
func (s *story) fetchRequest(c command) kmsg.Request {
	q := &kmsg.OffsetFetchRequest{Version: c.version(8), RequireStable: c.has("stable")}
	g := kmsg.OffsetFetchRequestGroup{Group: c.group(), MemberEpoch: c.number("epoch", -1)}
	if id, isMember := s.ids[c.who]; isMember {
		g.MemberID = &id
	}
	var old []kmsg.OffsetFetchRequestTopic
	if q.RequireStable || c.has("of") {
		g.Topics, old = []kmsg.OffsetFetchRequestGroupTopic{}, []kmsg.OffsetFetchRequestTopic{}
		eachTopic(c.text("of", "t01"), func(topic string, partitions []int32) {
			g.Topics = append(g.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: topic, Partitions: partitions})
			old = append(old, kmsg.OffsetFetchRequestTopic{Topic: topic, Partitions: partitions})
		})
	}
	if q.Version < 8 {
		q.Group, q.Topics = g.Group, old
	} else {
		q.Groups = []kmsg.OffsetFetchRequestGroup{g}
	}
	return q
}

// consumerHeartbeatRequest joins for the topic t in epoch 0. Otherwise it omits what the command does not specify.
func (s *story) consumerHeartbeatRequest(c command) kmsg.Request {
	if s.ids[c.who] == "" {
		s.ids[c.who] = c.who
	}
	q := &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: c.group(), MemberID: s.ids[c.who], MemberEpoch: c.number("epoch", 0),
		InstanceID: c.optional("instance"), RackID: c.optional("rack"), ServerAssignor: c.optional("assignor"),
		RebalanceTimeoutMillis: c.number("rebalance", -1), SubscribedTopicNames: c.list("topics"), SubscribedTopicRegex: c.optional("pattern")}
	if q.MemberEpoch == 0 {
		if q.RebalanceTimeoutMillis = c.number("rebalance", 30_000); q.SubscribedTopicRegex == nil {
			q.SubscribedTopicNames = c.list("topics", "t")
		}
	}
	if q.MemberEpoch == 0 || c.has("owns") {
		q.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	eachTopic(c.text("owns", ""), func(topic string, partitions []int32) {
		q.Topics = append(q.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: [16]byte{topic[0]}, Partitions: partitions})
	})
	return q
}
