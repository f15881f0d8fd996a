package kafka

import (
	"cmp"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
)

// TestAKafkaClientStaysWithinItsRights is the day of a user with few rights.
func TestAKafkaClientStaysWithinItsRights(t *testing.T) {
	s := guardedServer(t, Config{AutoCreate: true}, auth.Options{})
	s.user(t, "ann", "secret")
	s.topic(t, "open", 1, nil)
	s.topic(t, "closed", 1, nil)
	admin := kadm.NewClient(s.client(t, asGuest))
	ctx := within(t)
	allow := func(b *kadm.ACLBuilder) {
		t.Helper()
		rs, err := admin.CreateACLs(ctx, b)
		if err != nil || len(rs) == 0 {
			t.Fatal(rs, err)
		}
		for _, r := range rs {
			if r.Err != nil {
				t.Fatal(r.Err, r.ErrMessage)
			}
		}
	}
	auth := kgo.SASL(plain.Auth{User: "ann", Pass: "secret"}.AsMechanism())
	ann := s.client(t, auth, kgo.RecordRetries(2), kgo.UnknownTopicRetries(1))
	write := func(topic string) error {
		return ann.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("x")}).FirstErr()
	}
	if err := write("open"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("without a right: %v", err)
	}
	allow(kadm.NewACLs().Allow("User:ann").AllowHosts("*").Topics("op").ResourcePatternType(kadm.ACLPatternPrefixed).
		Operations(kadm.OpRead, kadm.OpWrite))
	if err := write("open"); err != nil {
		t.Errorf("with a right: %v", err)
	}
	for _, topic := range []string{"closed", "not-there"} {
		if err := write(topic); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("%s: %v", topic, err)
		}
	}
	mine := kadm.NewClient(ann)
	if ts, err := mine.ListTopics(ctx); err != nil || len(ts) != 1 || !ts.Has("open") {
		t.Errorf("sees %v, %v", ts.Names(), err)
	}
	c := s.client(t, auth, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("open"))
	if err := c.PollFetches(ctx).Err(); !errors.Is(err, kerr.GroupAuthorizationFailed) {
		t.Errorf("a group: %v", err)
	}
	c.Close() // else it joins once it may, and has the only partition
	allow(kadm.NewACLs().Allow("User:ann").AllowHosts("127.0.0.1").Groups("g").Operations(kadm.OpRead))
	c = s.client(t, auth, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("open"))
	if fs := c.PollFetches(ctx); fs.Err() != nil || fs.NumRecords() != 1 {
		t.Errorf("reads %d: %v", fs.NumRecords(), fs.Err())
	}
	if r, err := mine.DeleteTopics(ctx, "open", "closed"); err != nil ||
		!errors.Is(r["open"].Err, kerr.TopicAuthorizationFailed) || !errors.Is(r["closed"].Err, kerr.TopicAuthorizationFailed) {
		t.Errorf("%+v, %v", r, err)
	}
	if r, err := mine.CreateACLs(ctx, kadm.NewACLs().Allow("User:ann").AllowHosts("*").Clusters().Operations(kadm.OpAll)); err != nil ||
		!errors.Is(r[0].Err, kerr.ClusterAuthorizationFailed) {
		t.Errorf("gives itself rights: %+v, %v", r, err)
	}
	allow(kadm.NewACLs().Deny("User:*").DenyHosts("*").Topics("open").Operations(kadm.OpWrite))
	if err := write("open"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("denied to all: %v", err)
	}
}

// TestOnlyAdministratorsChangeAdministrators: whoever may alter the cluster keeps other users.
func TestOnlyAdministratorsChangeAdministrators(t *testing.T) {
	s := guardedServer(t, Config{}, auth.Options{})
	s.user(t, "ann", "secret")
	s.user(t, "root", "secret", auth.AdministratorTag)
	ctx := within(t)
	guest := kadm.NewClient(s.client(t, asGuest))
	if rs, err := guest.CreateACLs(ctx, kadm.NewACLs().Allow("User:ann").AllowHosts("*").Clusters().
		Operations(kadm.OpAll)); err != nil || rs[0].Err != nil {
		t.Fatal(rs, err)
	}
	auth := kgo.SASL(plain.Auth{User: "ann", Pass: "secret"}.AsMechanism())
	for _, c := range []struct {
		name, user string
		client     *kgo.Client
		want       error
	}{{"who keeps users", "root", s.client(t, auth), kerr.ClusterAuthorizationFailed},
		{"who keeps users", "bob", s.client(t, auth), nil},
		{"who gives no name", "carl", s.client(t), kerr.ClusterAuthorizationFailed},
		{"an administrator", "root", s.client(t, asGuest), nil}} {
		a := kadm.NewClient(c.client)
		up := kadm.UpsertSCRAM{User: c.user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "stolen"}
		r, err := a.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{up})
		if err = cmp.Or(err, r[c.user].Err); !errors.Is(err, c.want) {
			t.Errorf("%s sets the password of %s: %v", c.name, c.user, err)
		}
		r, err = a.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: c.user, Mechanism: kadm.ScramSha256}}, nil)
		if err = cmp.Or(err, r[c.user].Err); !errors.Is(err, c.want) {
			t.Errorf("%s takes the password of %s away: %v", c.name, c.user, err)
		}
	}
}

func TestLastAdministratorKeepsAPassword(t *testing.T) {
	s := guardedServer(t, Config{}, auth.Options{})
	ctx := within(t)
	guest := kadm.NewClient(s.client(t, asGuest))
	remove := func(users ...string) kadm.AlteredUserSCRAMs {
		t.Helper()
		var all []kadm.DeleteSCRAM
		for _, user := range users {
			all = append(all, kadm.DeleteSCRAM{User: user, Mechanism: kadm.ScramSha256},
				kadm.DeleteSCRAM{User: user, Mechanism: kadm.ScramSha512})
		}
		r, err := guest.AlterUserSCRAMs(ctx, all, nil)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	if err := remove("guest")["guest"].Err; !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("delete both credentials of the only administrator: got %v, want POLICY_VIOLATION", err)
	}
	if err := s.client(t, asGuest).Ping(ctx); err != nil {
		t.Fatalf("the only administrator cannot log in: %v", err)
	}

	s.user(t, "admin", "secret", auth.AdministratorTag)
	if r := remove("admin", "guest"); r["admin"].Err != nil || !errors.Is(r["guest"].Err, kerr.PolicyViolation) {
		t.Errorf("delete the credentials of two administrators: got %+v, want only the second refused", r)
	}
	for _, c := range []struct {
		mechanism kadm.ScramMechanism
		want      error
	}{{kadm.ScramSha256, nil}, {kadm.ScramSha512, kerr.PolicyViolation}} {
		r, err := guest.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: "guest", Mechanism: c.mechanism}}, nil)
		if err = cmp.Or(err, r["guest"].Err); !errors.Is(err, c.want) {
			t.Errorf("delete the credential for %v: got %v, want %v", c.mechanism, err, c.want)
		}
	}
}

func TestCursorNamesOnlyTopicsThatTheClientMayDescribe(t *testing.T) {
	s := guardedServer(t, Config{}, auth.Options{})
	for _, name := range []string{"a", "b", "c"} {
		s.topic(t, name, 1, nil)
	}
	ctx, anonymous := within(t), s.client(t)
	if rs, err := kadm.NewClient(s.client(t, asGuest)).CreateACLs(ctx, kadm.NewACLs().Deny("User:ANONYMOUS").DenyHosts("*").Topics("b").
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe)); err != nil || rs[0].Err != nil {
		t.Fatal(rs, err)
	}
	q := kmsg.NewPtrDescribeTopicPartitionsRequest()
	q.ResponsePartitionLimit = 1
	r, err := q.RequestWith(ctx, anonymous)
	if err != nil {
		t.Fatal(err)
	}
	if r.NextCursor == nil || r.NextCursor.Topic != "c" {
		t.Errorf("got the cursor %+v, want the topic c", r.NextCursor)
	}
}

// TestATopicFoundByItsIDIsJudgedByItsName: whatever name a request puts beside the id.
func TestATopicFoundByItsIDIsJudgedByItsName(t *testing.T) {
	s := guardedServer(t, Config{}, auth.Options{})
	s.user(t, "ann", "secret")
	s.topic(t, "open", 1, nil)
	s.topic(t, "closed", 1, nil)
	ctx := within(t)
	guest := kadm.NewClient(s.client(t, asGuest))
	if rs, err := guest.CreateACLs(ctx, kadm.NewACLs().Allow("User:ann").AllowHosts("*").Topics("open").
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)); err != nil || rs[0].Err != nil {
		t.Fatal(rs, err)
	}
	topics, err := guest.ListTopics(ctx)
	if err != nil {
		t.Fatal(err)
	}
	ann := s.client(t, kgo.SASL(plain.Auth{User: "ann", Pass: "secret"}.AsMechanism()))
	for name, want := range map[string]int16{"open": 0, "closed": kerr.TopicAuthorizationFailed.Code} {
		q := kmsg.NewPtrFetchRequest()
		q.Version = 13
		p := kmsg.NewFetchRequestTopicPartition()
		p.PartitionMaxBytes = 100
		q.Topics = []kmsg.FetchRequestTopic{{Topic: "open", TopicID: topics[name].ID,
			Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		r, err := q.RequestWith(ctx, ann)
		if err != nil || len(r.Topics) != 1 || r.Topics[0].Partitions[0].ErrorCode != want {
			t.Errorf("%s: %+v, %v", name, r, err)
		}
	}
}

func TestRulesAreMadeShownAndDeletedAsInKafka(t *testing.T) {
	s := guardedServer(t, Config{}, auth.Options{})
	a := kadm.NewClient(s.client(t, asGuest))
	ctx := within(t)
	b := kadm.NewACLs().Allow("User:ann", "User:*", "User:ANONYMOUS").AllowHosts("*", "10.0.0.1", "::1").
		Topics("t", "*").Groups("g").Clusters().TransactionalIDs("x").DelegationTokens("d").
		Operations(kadm.OpRead, kadm.OpAll, kadm.OpDescribeConfigs).ResourcePatternType(kadm.ACLPatternLiteral)
	for range 2 { // what is there already is not there twice
		rs, err := a.CreateACLs(ctx, b)
		if err != nil || len(rs) != 3*3*6*3 {
			t.Fatal(len(rs), err)
		}
		for _, r := range rs {
			if r.Err != nil {
				t.Fatalf("%+v", r)
			}
		}
	}
	count := func(b *kadm.ACLBuilder) (n int) {
		t.Helper()
		rs, err := a.DescribeACLs(ctx, b)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range rs {
			if r.Err != nil {
				t.Fatal(r.Err)
			}
			n += len(r.Described)
		}
		return n
	}
	all := func() *kadm.ACLBuilder {
		return kadm.NewACLs().AnyResource().Allow().AllowHosts().Deny().DenyHosts().Operations().
			ResourcePatternType(kadm.ACLPatternAny)
	}
	if n := count(all()); n != 162 {
		t.Errorf("%d are shown", n)
	}
	match := kadm.NewACLs().Topics("t").Allow().AllowHosts().Operations().ResourcePatternType(kadm.ACLPatternMatch)
	if n := count(match); n != 2*27 {
		t.Errorf("%d are about topic t", n)
	}
	if rs, err := a.DeleteACLs(ctx, all()); err != nil || len(rs) == 0 || count(all()) != 0 {
		t.Errorf("%d are left, %v", count(all()), err)
	}
	for _, c := range []kmsg.CreateACLsRequestCreation{
		{ResourceType: kmsg.ACLResourceTypeCluster, ResourceName: "x"},
		{ResourceType: kmsg.ACLResourceTypeTopic},
		{ResourceType: kmsg.ACLResourceTypeAny, ResourceName: "x"},
		{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "x", Host: "nowhere"},
		{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "x", Principal: "ann"},
	} {
		if c.Host == "" {
			c.Host = "*"
		}
		if c.Principal == "" {
			c.Principal = "User:ann"
		}
		c.ResourcePatternType, c.Operation, c.PermissionType = kmsg.ACLResourcePatternTypeLiteral,
			kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow
		q := kmsg.NewPtrCreateACLsRequest()
		q.Creations = []kmsg.CreateACLsRequestCreation{c}
		r, err := q.RequestWith(ctx, s.client(t, asGuest))
		if err != nil || r.Results[0].ErrorCode != kerr.InvalidRequest.Code {
			t.Errorf("%+v: %+v, %v", c, r, err)
		}
	}
}

func TestWhoUsesTooMuchWaits(t *testing.T) {
	s := guardedServer(t, Config{}, auth.Options{})
	s.topic(t, "t", 1, nil)
	a := kadm.NewClient(s.client(t))
	ctx := within(t)
	alter := func(remove bool, entity kadm.ClientQuotaEntity, key string, value float64) {
		t.Helper()
		rs, err := a.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{Entity: entity,
			Ops: []kadm.AlterClientQuotaOp{{Key: key, Value: value, Remove: remove}}}})
		if err != nil || rs[0].Err != nil {
			t.Fatal(rs, err)
		}
	}
	id := "slow"
	slow := kadm.ClientQuotaEntity{{Type: "client-id", Name: &id}}
	alter(false, slow, "producer_byte_rate", 10_000)
	alter(false, slow, "consumer_byte_rate", 10_000)
	shown, err := a.DescribeClientQuotas(ctx, true, []kadm.DescribeClientQuotaComponent{{Type: "client-id",
		MatchType: kmsg.QuotasMatchTypeAny}})
	if err != nil || len(shown) != 1 || len(shown[0].Values) != 2 || shown[0].Values[0].Value != 10_000 {
		t.Fatalf("%+v, %v", shown, err)
	}
	record := &kgo.Record{Topic: "t", Value: make([]byte, 60_000)}
	for _, c := range []struct {
		id    string
		waits bool
	}{{"quick", false}, {"slow", true}} {
		told := make(chan time.Duration, 100)
		opts := []kgo.Opt{kgo.ClientID(c.id), kgo.WithHooks(throttleHook(told)), kgo.ProducerBatchCompression(kgo.NoCompression())}
		p := s.client(t, opts...)
		began := time.Now()
		for range 3 { // 180 KB, of which 100 KB are free in the first ten seconds
			r := *record
			if err := p.ProduceSync(ctx, &r).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		if err := p.Ping(ctx); err != nil {
			t.Fatal(err)
		}
		took := time.Since(began)
		if n := len(told); c.waits != (n > 0) {
			t.Errorf("%s: told %d times, it took %v", c.id, n, took)
		} else if c.waits { // 120 KB in 10 to 11 seconds: 1 to 2 seconds are to be made up for
			if first := <-told; first < time.Second || took < first {
				t.Errorf("%s: told to wait %v, it took %v", c.id, first, took)
			}
		}
	}
	alter(true, slow, "producer_byte_rate", 0)
	alter(true, slow, "consumer_byte_rate", 0)
	if s.front.quotas.Some() {
		t.Error("quotas are left")
	}
}

type throttleHook chan time.Duration

func (h throttleHook) OnBrokerThrottle(_ kgo.BrokerMetadata, d time.Duration, _ bool) {
	select {
	case h <- d:
	default:
	}
}

// limit sets a quota of all users.
func (p *peer) limit(key string, value float64) {
	p.t.Helper()
	q := kmsg.NewPtrAlterClientQuotasRequest()
	e := kmsg.NewAlterClientQuotasRequestEntry()
	e.Entity = []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user"}}
	e.Ops = []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: value}}
	q.Entries = append(q.Entries, e)
	if r := ask[*kmsg.AlterClientQuotasResponse](p, q, 1); r.Entries[0].ErrorCode != 0 {
		p.t.Fatal(*r.Entries[0].ErrorMessage)
	}
}

// TestEveryQuotaIsToldOf in the answer that goes beyond it, and not before.
func TestEveryQuotaIsToldOf(t *testing.T) {
	big := testBatch(1, strings.Repeat("x", 60_000))
	fetched := func(p *peer) int32 {
		return ask[*kmsg.FetchResponse](p, fetchFrom("t", [16]byte{}, 0, 0), 12).ThrottleMillis
	}
	for _, c := range []struct {
		key    string
		value  float64
		asks   func(p *peer) int32
		before int // so many answers come without a wait
	}{
		{"producer_byte_rate", 10_000, func(p *peer) int32 {
			return ask[*kmsg.ProduceResponse](p, produceTo("t", [16]byte{}, -1, map[int32][]byte{0: big}),
				9).ThrottleMillis
		}, 1},
		{"consumer_byte_rate", 10_000, fetched, 1},
		{"request_percentage", 1, func(p *peer) int32 { // 100 ms in ten seconds
			p.w.slow = 30 * core.Millisecond
			return fetched(p)
		}, 2},
	} {
		p := newPeer(t, Config{})
		p.make("t", 1, nil)
		p.append("t", 0, big)
		p.limit(c.key, c.value)
		for i := 0; ; i++ {
			wait := c.asks(p)
			if wait == 0 && i < 10 {
				continue
			}
			if wait <= 0 || i < c.before {
				t.Errorf("%s: answer %d says to wait %d ms", c.key, i, wait)
			}
			if !p.client().Paused {
				t.Errorf("%s: the client is listened to", c.key)
			}
			break
		}
	}
}

// TestPartitionsAreMadeAsFastAsMayBe: a client that knows the code is refused more, an older one
// waits.
func TestPartitionsAreMadeAsFastAsMayBe(t *testing.T) {
	for _, version := range []int16{7, 4} {
		p := newPeer(t, Config{})
		p.limit("controller_mutation_rate", 1)
		made := func(topic string) (int16, int32) {
			q := kmsg.NewPtrCreateTopicsRequest()
			x := kmsg.NewCreateTopicsRequestTopic()
			x.Topic, x.NumPartitions, x.ReplicationFactor = topic, 20, 1
			q.Topics = append(q.Topics, x)
			r := ask[*kmsg.CreateTopicsResponse](p, q, version)
			return r.Topics[0].ErrorCode, r.ThrottleMillis
		}
		code, wait := made("one")
		if old := version < 6; code != 0 || wait > 0 != old {
			t.Errorf("version %d: 20 partitions are made with code %d, and the client waits %d ms", version,
				code, wait)
		}
		if version < 6 {
			continue
		}
		if code, wait = made("two"); code != errcode.ThrottlingQuotaExceeded || wait < 8000 {
			t.Errorf("20 more: code %d, the client waits %d ms", code, wait)
		}
		if p.f.topics.Get("two") != nil {
			t.Error("what was refused is made")
		}
	}
}

func TestAnAddressConnectsAsOftenAsItMay(t *testing.T) {
	s := serve(t, Config{})
	a := kadm.NewClient(s.client(t))
	rs, err := a.AlterClientQuotas(within(t), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "ip", Name: kmsg.StringPtr("127.0.0.1")}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "connection_creation_rate", Value: 1}}}})
	if err != nil || rs[0].Err != nil {
		t.Fatal(rs, err)
	}
	served, began := 0, time.Now()
	for range 15 {
		if r := demand[*kmsg.ApiVersionsResponse](s.raw(t), kmsg.NewPtrApiVersionsRequest()); r == nil {
			break
		}
		served++
	}
	if served < 9 || served > 12+int(time.Since(began).Seconds()) {
		t.Errorf("%d connections were served at once, of 10 in ten seconds", served)
	}
}
