package kafka

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/service/auth"
)

// beat sends a heartbeat of the consumer protocol, again while the coordinator loads.
func (p *peer) beat(id string, epoch int32, topics ...string) *kmsg.ConsumerGroupHeartbeatResponse {
	p.t.Helper()
	q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	q.Group, q.MemberID, q.MemberEpoch, q.RebalanceTimeoutMillis = "g", id, epoch, -1
	if epoch == 0 {
		q.RebalanceTimeoutMillis, q.SubscribedTopicNames, q.Topics = 60_000, topics, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	for range 200 {
		r := ask[*kmsg.ConsumerGroupHeartbeatResponse](p, q, 1)
		if r.ErrorCode != errcode.CoordinatorLoadInProgress && r.ErrorCode != errcode.NotCoordinator {
			return r
		}
		time.Sleep(20 * time.Millisecond)
	}
	p.t.Fatal("nobody coordinates")
	return nil
}

// count returns how many partitions an answer assigns; -1: it says nothing of them.
func count(r *kmsg.ConsumerGroupHeartbeatResponse) (n int) {
	if r.Assignment == nil {
		return -1
	}
	for _, t := range r.Assignment.Topics {
		n += len(t.Partitions)
	}
	return n
}

func TestConsumerGroupsFollowTopicsAndSettings(t *testing.T) {
	p := newPeer(t, Config{})
	p.make("t", 2, nil)
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorKeys = []string{"g"}
	ask[*kmsg.FindCoordinatorResponse](p, find, 6)
	r := p.beat("a", 0, "t", "later")
	if n := count(r); n != 2 || r.HeartbeatIntervalMillis != 5000 {
		t.Fatalf("who joins gets %+v", r)
	}
	next := func(what string, want int) {
		t.Helper()
		r = p.beat("a", r.MemberEpoch)
		if n := count(r); r.ErrorCode != 0 || n != want {
			t.Errorf("%s: code %d, %d partitions and not %d", what, r.ErrorCode, n, want)
		}
	}
	next("nothing happened", -1)
	more := kmsg.NewPtrCreatePartitionsRequest()
	more.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 5}}
	ask[*kmsg.CreatePartitionsResponse](p, more, 3)
	next("the topic got partitions", 5)
	p.make("later", 3, nil)
	next("a topic was created", 8)
	gone := kmsg.NewPtrDeleteTopicsRequest()
	gone.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: kmsg.StringPtr("t")}}
	ask[*kmsg.DeleteTopicsResponse](p, gone, 6)
	next("a topic was deleted", 3)

	set := kmsg.NewPtrIncrementalAlterConfigsRequest()
	set.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: "g", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "consumer.heartbeat.interval.ms", Value: kmsg.StringPtr("7000")}}}}
	if a := ask[*kmsg.IncrementalAlterConfigsResponse](p, set, 1); a.Resources[0].ErrorCode != 0 {
		t.Fatalf("%+v", a)
	}
	if r = p.beat("a", r.MemberEpoch); r.HeartbeatIntervalMillis != 7000 {
		t.Errorf("the group's interval is %d ms, it was set to 7000", r.HeartbeatIntervalMillis)
	}

	groups, err := p.f.monitor.Groups(t.Context())
	if err != nil || len(groups) != 1 {
		t.Fatalf("operators see %+v, %v", groups, err)
	}
	if g := groups[0]; g.MemberCount != 1 || len(g.Partitions) != 3 || g.Partitions[0].Member != "a" || g.Members[0].Partitions != 3 {
		t.Errorf("operators see %+v", g)
	}
}

func TestAMemberThatWaitsForPartitionsAsksAgainSoon(t *testing.T) {
	p := newPeer(t, Config{})
	p.make("t", 2, nil)
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorKeys = []string{"g"}
	ask[*kmsg.FindCoordinatorResponse](p, find, 6)
	p.beat("a", 0, "t")
	r := p.beat("b", 0, "t")
	if count(r) != 0 || r.HeartbeatIntervalMillis != 200 {
		t.Fatalf("while another member has its partition: %+v", r)
	}
	p.beat("a", -1)
	if r = p.beat("b", r.MemberEpoch); count(r) != 2 || r.HeartbeatIntervalMillis != 5000 {
		t.Errorf("once they are free: %+v", r)
	}
}

// TestPatternsFindOnlyTopicsThatTheirUserMaySee also shows which rights a member needs.
func TestPatternsFindOnlyTopicsThatTheirUserMaySee(t *testing.T) {
	s := guardedServer(t, Config{}, auth.Options{})
	s.user(t, "ann", "secret")
	s.topic(t, "open", 1, nil)
	s.topic(t, "closed", 1, nil)
	ctx := within(t)
	admin := kadm.NewClient(s.client(t, asGuest))
	for _, b := range []*kadm.ACLBuilder{kadm.NewACLs().Allow("User:ann").AllowHosts("*").Topics("open").Operations(kadm.OpRead),
		kadm.NewACLs().Allow("User:ann").AllowHosts("*").Groups("g").Operations(kadm.OpRead)} {
		if rs, err := admin.CreateACLs(ctx, b.ResourcePatternType(kadm.ACLPatternLiteral)); err != nil || rs[0].Err != nil {
			t.Fatal(rs, err)
		}
	}
	ann := s.client(t, kgo.SASL(plain.Auth{User: "ann", Pass: "secret"}.AsMechanism()))
	join := func(group, pattern string, topics ...string) (*kmsg.ConsumerGroupHeartbeatResponse, error) {
		q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		q.Group, q.MemberID, q.RebalanceTimeoutMillis, q.Topics = group, "m", 60_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		if q.SubscribedTopicNames = topics; pattern != "" {
			q.SubscribedTopicRegex = &pattern
		}
		r, err := q.RequestWith(ctx, ann)
		if err != nil {
			return nil, err
		}
		return r, kerr.ErrorForCode(r.ErrorCode)
	}
	if _, err := join("other", "", "open"); !errors.Is(err, kerr.GroupAuthorizationFailed) {
		t.Errorf("joins another group: %v", err)
	}
	if _, err := join("g", "", "open", "closed"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("subscribes to a topic that is closed to it: %v", err)
	}
	if _, err := join("g", ".*"); err != nil {
		t.Fatal(err)
	}
	for range 200 {
		r, err := join("g", ".*")
		if err != nil {
			t.Fatal(err)
		}
		if n := count(r); n > 0 {
			if n != 1 {
				t.Errorf("the pattern found %d partitions: %s", n, fmt.Sprint(r.Assignment))
			}
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
	t.Error("the pattern finds nothing")
}

// TestAPatternFindsInternalTopicsOnlyIfItMeansThem: a group that reads its own commits would commit without end.
func TestAPatternFindsInternalTopicsOnlyIfItMeansThem(t *testing.T) {
	s := serve(t, Config{})
	s.topic(t, "open", 1, nil)
	cl := s.client(t)
	for pattern, want := range map[string]int{".*": 1, "__consumer_offsets|open": 17} {
		q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		q.Group, q.MemberID, q.RebalanceTimeoutMillis, q.SubscribedTopicRegex = "g"+pattern, "m", 60_000, &pattern
		q.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		got := 0
		for range 200 {
			r, err := q.RequestWith(within(t), cl)
			if err != nil || r.ErrorCode != 0 {
				t.Fatalf("%+v, %v", r, err)
			}
			if got = count(r); got > 0 {
				break
			}
			time.Sleep(20 * time.Millisecond)
		}
		if got != want {
			t.Errorf("%s finds %d partitions, not %d", pattern, got, want)
		}
	}
}

// TestNamesThatNoRecordHoldsAreRefused: a group under a longer name would be lost with its coordinator.
func TestNamesThatNoRecordHoldsAreRefused(t *testing.T) {
	p := newPeer(t, Config{})
	long := strings.Repeat("x", 1<<15-1)
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorKeys = []string{"g"}
	ask[*kmsg.FindCoordinatorResponse](p, find, 6)
	p.beat("nobody", 1) // until its coordinator is there
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.SessionTimeoutMillis, join.ProtocolType = "g", 10_000, "consumer"
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
	for _, instance := range []string{long, long[:1<<15-37]} { // the member's id is longer by 37 bytes
		join.InstanceID = &instance
		if r := ask[*kmsg.JoinGroupResponse](p, join, 9); r.ErrorCode != errcode.InvalidRequest {
			t.Errorf("an instance of %d bytes: code %d", len(instance), r.ErrorCode)
		}
	}
	join.InstanceID = nil
	for name, want := range map[string]int16{long[:1<<15-37]: errcode.InvalidRequest, long[:1<<15-38]: kerr.MemberIDRequired.Code} {
		p.corr++
		if err := p.feed(frameOf(name, join, 9, p.corr)); err != nil {
			t.Fatal(err)
		}
		if r := decode[*kmsg.JoinGroupResponse](t, join, p.corr, p.next()); r.ErrorCode != want {
			t.Errorf("a client whose name has %d bytes: code %d, should be %d", len(name), r.ErrorCode, want)
		}
	}
}

// longString marks the string that withLongString replaces.
const longString = "<long>"

// withLongString encodes a flexible request with a string that kmsg refuses to encode.
func withLongString(q kmsg.Request, version int16) []byte {
	const size = 1 << 15
	long := append(kbin.AppendUvarint(nil, size+1), strings.Repeat("x", size)...)
	b := bytes.Replace(frame(q, version, 1), kbin.AppendCompactString(nil, longString), long, 1)
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	return b
}

// Produce and Fetch have their own decoders.
func TestProduceOrFetchWithAnOverlongStringClosesItsConnection(t *testing.T) {
	for name, request := range map[string][]byte{
		"transactional ID": withLongString(&kmsg.ProduceRequest{Acks: -1, TransactionID: new(longString)}, 9),
		"produced topic":   withLongString(&kmsg.ProduceRequest{Acks: -1, Topics: []kmsg.ProduceRequestTopic{{Topic: longString}}}, 9),
		"fetched topic":    withLongString(&kmsg.FetchRequest{Topics: []kmsg.FetchRequestTopic{{Topic: longString}}}, 12),
		"rack":             withLongString(&kmsg.FetchRequest{Rack: longString}, 12),
	} {
		p := newPeer(t, Config{})
		if err := p.feed(request); err != nil || p.w.err == nil {
			t.Errorf("%s: got %v, and the connection has ended with %v", name, err, p.w.err)
		}
	}
}

func TestRequestWithAnOverlongStringClosesItsConnection(t *testing.T) {
	for name, request := range map[string][]byte{
		"group":  withLongString(&kmsg.JoinGroupRequest{Group: longString}, 9),
		"rack":   withLongString(&kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: "m", RackID: new(longString)}, 1),
		"member": withLongString(&kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: longString}, 1),
		"topic":  withLongString(&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(longString)}}}, 12),
	} {
		p := newPeer(t, Config{})
		if err := p.feed(request); err != nil || !strings.Contains(fmt.Sprint(p.w.err), "longer than 32767 bytes") {
			t.Errorf("%s: got %v, and the connection has ended with %v", name, err, p.w.err)
		}
	}
}

// TestGroupsKeepToTheRulesOfTheirBroker tells a group intervals, and names assignors, that only some brokers allow.
func TestGroupsKeepToTheRulesOfTheirBroker(t *testing.T) {
	var rules group.Config
	for name, value := range map[string]string{"group.consumer.min.session.timeout.ms": "6000",
		"group.consumer.min.heartbeat.interval.ms": "1000", "group.consumer.assignors": "range"} {
		if err := rules.Set(name, value); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		rules  group.Config
		told   string
		fault  string
		uneven []int // partitions of two topics with three each, by members
	}{
		{rules, "consumer.session.timeout.ms=6000 consumer.heartbeat.interval.ms=1000", "", []int{4, 2}},
		{rules, "consumer.session.timeout.ms=6000 consumer.heartbeat.interval.ms=6000",
			"consumer.session.timeout.ms must be greater than consumer.heartbeat.interval.ms", []int{4, 2}},
		{group.Config{}, "consumer.session.timeout.ms=6000",
			"consumer.session.timeout.ms must be greater than or equal to group.consumer.min.session.timeout.ms", []int{3, 3}},
	} {
		p := newPeer(t, Config{Groups: c.rules})
		set := kmsg.NewPtrIncrementalAlterConfigsRequest()
		x := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g"}
		for _, one := range strings.Fields(c.told) {
			name, value, _ := strings.Cut(one, "=")
			x.Configs = append(x.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
		}
		set.Resources = append(set.Resources, x)
		if a := ask[*kmsg.IncrementalAlterConfigsResponse](p, set, 1).Resources[0]; text(a.ErrorMessage) != c.fault {
			t.Errorf("%s: %q, should be %q", c.told, text(a.ErrorMessage), c.fault)
		}
		p.make("a", 3, nil)
		p.make("b", 3, nil)
		find := kmsg.NewPtrFindCoordinatorRequest()
		find.CoordinatorKeys = []string{"g"}
		ask[*kmsg.FindCoordinatorResponse](p, find, 6)
		first, second := p.beat("1", 0, "a", "b"), p.beat("2", 0, "a", "b")
		first = p.beat("1", first.MemberEpoch)
		if got := []int{count(first), 6 - count(first)}; !slices.Equal(got, c.uneven) || second.ErrorCode != 0 {
			t.Errorf("members get %v partitions, should be %v", got, c.uneven)
		}
	}
}

// TestAnAssignorThatIsSwitchedOffIsRefused, as is one that nobody knows.
func TestAnAssignorThatIsSwitchedOffIsRefused(t *testing.T) {
	p := newPeer(t, Config{Groups: group.Config{Assignors: []string{"range"}}})
	q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	q.Group, q.MemberID, q.RebalanceTimeoutMillis, q.ServerAssignor = "g", "m", 60_000, kmsg.StringPtr("uniform")
	q.SubscribedTopicNames, q.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	r := ask[*kmsg.ConsumerGroupHeartbeatResponse](p, q, 1)
	if want := "ServerAssignor uniform is not supported. Supported assignors: range."; text(r.ErrorMessage) != want ||
		r.ErrorCode != kerr.UnsupportedAssignor.Code {
		t.Errorf("code %d: %s", r.ErrorCode, text(r.ErrorMessage))
	}
}
