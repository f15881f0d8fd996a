package kafka

import (
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestGroupsAreAnsweredAsByKafka plays testdata/groups: requests of groups, byte for
// byte what clients send, and the whole answers. The answers are those of Kafka 4.1.0:
// they were written by this test with KAFKA_PEER=HOST:PORT of a new node of it, whose
// group.initial.rebalance.delay.ms is 0, and -rewrite.
func TestGroupsAreAnsweredAsByKafka(t *testing.T) {
	addr := os.Getenv("KAFKA_PEER")
	if addr == "" {
		addr = serve(t, Config{}).addr
	}
	datadriven.Walk(t, "testdata/groups", func(t *testing.T, path string) {
		s := &clients{t: t, addr: addr, ids: map[string]string{"ghost": "ghost"},
			conns: map[string]*rawClient{}}
		s.prepare()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			return s.play(t, d)
		})
	})
}

// clients are people's clients: each has a name, a connection and a member's id.
type clients struct {
	t     *testing.T
	addr  string
	conns map[string]*rawClient
	ids   map[string]string
	last  kmsg.Response
}

// prepare makes the topics t and u, and that of the groups, if they are not there.
func (s *clients) prepare() {
	for _, name := range []string{"t", "u"} {
		q, t := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewCreateTopicsRequestTopic()
		t.Topic, t.NumPartitions, t.ReplicationFactor = name, 2, 1
		q.TimeoutMillis, q.Topics = 10_000, append(q.Topics, t)
		s.send("x", q, 4)
		s.answer("x")
	}
	for range 100 {
		q := kmsg.NewPtrFindCoordinatorRequest()
		q.CoordinatorKey = "g"
		s.send("x", q, 3)
		if !strings.Contains(s.answer("x"), "ErrorCode") {
			break
		}
		time.Sleep(100 * time.Millisecond) // Kafka's topic becomes one while it is asked for
	}
	if os.Getenv("KAFKA_PEER") != "" {
		time.Sleep(5 * time.Second) // until its coordinators have loaded
	}
}

type rawClient struct {
	net.Conn
	asked kmsg.Request // and not answered
	waits bool         // its last assignment in a consumer group was empty
}

func (s *clients) play(t *testing.T, d *datadriven.TestData) string {
	if d.Cmd == "answers" {
		out := ""
		for _, a := range d.CmdArgs {
			out += a.Key + ": " + s.answer(a.Key) + "\n"
		}
		return out
	}
	a := storyArgs{t, d}
	if d.Cmd == "pass" {
		time.Sleep(time.Duration(a.num("ms", 0)) * time.Millisecond)
		return ""
	}
	who := d.CmdArgs[0].Key
	q := s.request(a, who)
	if q == nil {
		d.Fatalf(t, "unknown request %s", d.Cmd)
	}
	most := newAPIs()[q.Key()].Max
	if q.Key() == kmsg.Produce.Int16() {
		most = 9 // the last that names topics
	}
	s.send(who, q, int16(a.num("v", int64(most))))
	if d.HasArg("later") {
		return ""
	}
	return s.answer(who)
}

// storyArgs are a command's arguments.
type storyArgs struct {
	t *testing.T
	d *datadriven.TestData
}

func (a storyArgs) str(name, or string) string {
	for _, x := range a.d.CmdArgs {
		if x.Key == name {
			return strings.Join(x.Vals, ",")
		}
	}
	return or
}

func (a storyArgs) num(name string, or int64) int64 {
	if a.d.HasArg(name) {
		a.d.ScanArgs(a.t, name, &or)
	}
	return or
}

func (a storyArgs) maybe(name string) *string {
	if !a.d.HasArg(name) {
		return nil
	}
	return kmsg.StringPtr(a.str(name, ""))
}

func (a storyArgs) list(name string) []string {
	return strings.FieldsFunc(a.str(name, ""), func(r rune) bool { return r == ',' })
}

// request makes what a command asks for; a member's id is that of the client's name,
// or of the name given as id.
func (s *clients) request(a storyArgs, who string) kmsg.Request {
	id := s.ids[a.str("id", who)]
	group := a.str("group", "g")
	switch a.d.Cmd {
	case "join":
		q := kmsg.NewPtrJoinGroupRequest()
		q.Group, q.MemberID, q.InstanceID, q.ProtocolType = group, id, a.maybe("instance"),
			a.str("type", "consumer")
		q.SessionTimeoutMillis = int32(a.num("session", 10_000))
		q.RebalanceTimeoutMillis = int32(a.num("rebalance", 10_000))
		for _, p := range strings.Split(a.str("protocols", "range:"), ",") {
			one := kmsg.NewJoinGroupRequestProtocol()
			name, meta, named := strings.Cut(p, ":")
			if one.Name, one.Metadata = name, []byte(meta); named {
				q.Protocols = append(q.Protocols, one)
			}
		}
		if a.d.HasArg("subscribes") {
			said := kmsg.NewConsumerMemberMetadata()
			said.Version, said.Topics = 1, a.list("subscribes")
			q.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: said.AppendTo(nil)}}
		}
		return q
	case "sync":
		q := kmsg.NewPtrSyncGroupRequest()
		q.Group, q.MemberID, q.Generation, q.InstanceID = group, id, int32(a.num("generation", 1)),
			a.maybe("instance")
		if !a.d.HasArg("bare") {
			q.ProtocolType, q.Protocol = kmsg.StringPtr(a.str("type", "consumer")),
				kmsg.StringPtr(a.str("protocol", "range"))
		}
		for _, x := range a.list("assign") {
			one := kmsg.NewSyncGroupRequestGroupAssignment()
			name, what, _ := strings.Cut(x, ":")
			one.MemberID, one.MemberAssignment = s.ids[name], []byte(what)
			q.GroupAssignment = append(q.GroupAssignment, one)
		}
		for _, x := range a.list("gives") { // partitions of t
			one := kmsg.NewSyncGroupRequestGroupAssignment()
			name, ps, _ := strings.Cut(x, ":")
			t, has := kmsg.ConsumerMemberAssignmentTopic{Topic: "t"}, kmsg.NewConsumerMemberAssignment()
			for _, p := range ps {
				t.Partitions = append(t.Partitions, p-'0')
			}
			has.Topics = append(has.Topics, t)
			one.MemberID, one.MemberAssignment = s.ids[name], has.AppendTo(nil)
			q.GroupAssignment = append(q.GroupAssignment, one)
		}
		return q
	case "beat":
		q := kmsg.NewPtrHeartbeatRequest()
		q.Group, q.MemberID, q.Generation, q.InstanceID = group, id, int32(a.num("generation", 1)),
			a.maybe("instance")
		return q
	case "leave":
		q := kmsg.NewPtrLeaveGroupRequest()
		q.Group, q.MemberID = group, id
		for _, x := range a.list("members") { // NAME, NAME/INSTANCE or /INSTANCE
			one := kmsg.NewLeaveGroupRequestMember()
			name, instance, named := strings.Cut(x, "/")
			if one.MemberID = s.ids[name]; named {
				one.InstanceID = &instance
			}
			q.Members = append(q.Members, one)
		}
		return q
	case "heartbeat":
		return s.heartbeat(a, group, who)
	case "consumers":
		q := kmsg.NewPtrConsumerGroupDescribeRequest()
		q.Groups = []string{group}
		return q
	}
	if q := s.shareRequest(a, group); q != nil {
		return q
	}
	return s.offsetRequest(a, group, id)
}

// heartbeat makes one of the consumer protocol. Its members choose their ids: here their names.
func (s *clients) heartbeat(a storyArgs, group, who string) kmsg.Request {
	q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	q.Group, q.MemberID, q.MemberEpoch, q.InstanceID = group, a.str("id", who), int32(a.num("epoch", 0)), a.maybe("instance")
	s.ids[who] = q.MemberID
	q.SubscribedTopicRegex, q.ServerAssignor, q.RebalanceTimeoutMillis = a.maybe("pattern"), a.maybe("assignor"), -1
	if q.MemberEpoch == 0 {
		q.RebalanceTimeoutMillis, q.Topics = 60_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	q.RebalanceTimeoutMillis = int32(a.num("timeout", int64(q.RebalanceTimeoutMillis)))
	if a.d.HasArg("topics") {
		q.SubscribedTopicNames = append([]string{}, a.list("topics")...)
	}
	if a.d.HasArg("owned") { // partitions of t
		q.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		t := kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: s.topicID("t")}
		for _, p := range a.list("owned") {
			t.Partitions = append(t.Partitions, int32(p[0]-'0'))
		}
		if len(t.Partitions) > 0 {
			q.Topics = append(q.Topics, t)
		}
	}
	return q
}

func (s *clients) topicID(name string) [16]byte {
	q, t := kmsg.NewPtrMetadataRequest(), kmsg.NewMetadataRequestTopic()
	t.Topic = &name
	q.Topics = append(q.Topics, t)
	s.send("ids", q, 12)
	s.answer("ids")
	return s.last.(*kmsg.MetadataResponse).Topics[0].TopicID
}

// offsetRequest makes the requests about offsets and about whole groups.
func (s *clients) offsetRequest(a storyArgs, group, id string) kmsg.Request {
	topic := a.str("topic", "t")
	switch a.d.Cmd {
	case "commit":
		q := kmsg.NewPtrOffsetCommitRequest()
		q.Group, q.MemberID, q.Generation, q.InstanceID = group, id, int32(a.num("generation", -1)),
			a.maybe("instance")
		q.RetentionTimeMillis = a.num("retention", -1)
		t, p := kmsg.NewOffsetCommitRequestTopic(), kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset = int32(a.num("partition", 0)), a.num("offset", 1)
		p.Metadata = kmsg.StringPtr(strings.Repeat("ä", int(a.num("long", 0))) + a.str("metadata", ""))
		t.Topic, t.Partitions = topic, append(t.Partitions, p)
		q.Topics = append(q.Topics, t)
		return q
	case "committed":
		q, g := kmsg.NewPtrOffsetFetchRequest(), kmsg.NewOffsetFetchRequestGroup()
		q.Group, g.Group = group, group
		if a.d.HasArg("topic") {
			q.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: []int32{0, 1}}}
			g.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: topic, Partitions: []int32{0, 1}}}
		}
		q.Groups = append(q.Groups, g)
		return q
	case "forget":
		q := kmsg.NewPtrOffsetDeleteRequest()
		q.Group = group
		q.Topics = []kmsg.OffsetDeleteRequestTopic{{Topic: topic,
			Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: int32(a.num("partition", 0))}}}}
		return q
	case "describe":
		q := kmsg.NewPtrDescribeGroupsRequest()
		q.Groups = []string{group}
		return q
	case "list":
		q := kmsg.NewPtrListGroupsRequest()
		q.StatesFilter, q.TypesFilter = a.list("states"), a.list("types")
		return q
	case "delete":
		q := kmsg.NewPtrDeleteGroupsRequest()
		q.Groups = strings.Split(group, ",")
		return q
	case "find":
		q := kmsg.NewPtrFindCoordinatorRequest()
		q.CoordinatorKey, q.CoordinatorKeys = group, []string{group}
		return q
	}
	return nil
}

func (s *clients) send(who string, q kmsg.Request, version int16) {
	c := s.conns[who]
	if c == nil {
		conn, err := net.Dial("tcp", s.addr)
		if err != nil {
			s.t.Fatal(err)
		}
		s.t.Cleanup(func() { conn.Close() })
		c = &rawClient{Conn: conn}
		s.conns[who] = c
	}
	c.asked = q
	if _, err := c.Write(frame(q, version, 7)); err != nil {
		s.t.Fatal(err)
	}
}

// answer gives the answer to what a client asked last.
func (s *clients) answer(who string) string {
	c := s.conns[who]
	c.SetReadDeadline(time.Now().Add(30 * time.Second))
	size := make([]byte, 4)
	if _, err := io.ReadFull(c, size); err != nil {
		return err.Error()
	}
	b := make([]byte, binary.BigEndian.Uint32(size))
	if _, err := io.ReadFull(c, b); err != nil {
		return err.Error()
	}
	r := decode[kmsg.Response](s.t, c.asked, 7, b)
	s.last = r
	if j, ok := r.(*kmsg.JoinGroupResponse); ok && (j.ErrorCode == 0 || j.ErrorCode == kerr.MemberIDRequired.Code) {
		s.ids[who] = j.MemberID
	}
	if h, ok := r.(*kmsg.ConsumerGroupHeartbeatResponse); ok {
		if h.Assignment != nil {
			c.waits = count(h) == 0
		}
		if c.waits && h.HeartbeatIntervalMillis == 200 {
			h.HeartbeatIntervalMillis = 5000 // it differs on purpose: TestAMemberThatWaitsForPartitionsAsksAgainSoon
		}
	}
	return s.show(reflect.ValueOf(r))
}

var (
	uuids   = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	unshown = []string{"Version", "ThrottleMillis", "UnknownTags", "TopicID", "Port", "Host", "NodeID"}
)

// show writes an answer without what is zero; lists in the order of their texts, and
// members by their names.
func (s *clients) show(v reflect.Value) string {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return ""
		}
		if v.Elem().Kind() == reflect.String {
			return s.text(v.Elem().String())
		}
		return s.show(v.Elem())
	case reflect.Struct:
		var out []string
		for i := range v.NumField() {
			name, x := v.Type().Field(i).Name, ""
			if slices.Contains(unshown, name) || s.unshownOfShares(v.Type().Name(), name) {
				continue
			}
			if x = s.show(v.Field(i)); strings.HasSuffix(name, "ErrorCode") && x != "" {
				x = kerr.TypedErrorForCode(int16(v.Field(i).Int())).Message
			}
			// After an error, Kafka leaves zeros in a share response's hint. See leaderHint for why Trine differs.
			if name == "CurrentLeader" && strings.HasPrefix(v.Type().Name(), "Share") && !v.FieldByName("ErrorCode").IsZero() {
				x = strings.Replace(x, `LeaderID:"-1" LeaderEpoch:"-1"`, "", 1)
			}
			if name == "Records" && x != "" {
				x = batchesOf(v.Field(i).Bytes())
			}
			if x != "" {
				out = append(out, name+":"+x)
			}
		}
		return "{" + strings.Join(out, " ") + "}"
	case reflect.Slice:
		if b, ok := v.Interface().([]byte); ok {
			if len(b) == 0 {
				return ""
			}
			return s.text(string(b))
		}
		var out []string
		for i := range v.Len() {
			out = append(out, s.show(v.Index(i)))
		}
		slices.Sort(out)
		return strings.Join(out, " ")
	}
	if v.IsZero() {
		return ""
	}
	return s.text(fmt.Sprint(v.Interface()))
}

func (s *clients) text(x string) string {
	for _, name := range slices.Sorted(maps.Keys(s.ids)) {
		if id := s.ids[name]; id != "" && x == id {
			return "<" + name + ">"
		}
	}
	return fmt.Sprintf("%q", uuids.ReplaceAllString(x, "UUID"))
}
