package kafka

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"trine/internal/front/events"
	"trine/internal/service/auth"
)

func (s *server) wantRefusal(t *testing.T, asked, text string) events.Event {
	t.Helper()
	got := s.events.Since(0, events.EventRefused)
	i := slices.IndexFunc(got, func(e events.Event) bool { return e.Asked == asked && e.Text == text })
	if i < 0 {
		t.Fatalf("no refusal of %s with the text %q in %+v", asked, text, got)
	}
	return got[i]
}

func TestRefusalNamesMissingPermissionAndCommand(t *testing.T) {
	s := guardedServer(t, Config{}, auth.Options{})
	s.user(t, "ann", "secret")
	s.topic(t, "orders", 1, nil)
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 12) // later versions identify topics by ID
	versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), 12)
	ann := s.client(t, kgo.SASL(plain.Auth{User: "ann", Pass: "secret"}.AsMechanism()), kgo.MaxVersions(versions)).SeedBrokers()[0]
	for _, c := range []struct {
		request              kmsg.Request
		asked, text, command string
		inResponse           bool
	}{
		{&kmsg.HeartbeatRequest{Group: "billing"}, "Heartbeat",
			`GROUP_AUTHORIZATION_FAILED: user "ann" may not read group "billing"`, "--group billing", false},
		{&kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"g"}}, "FindCoordinator g",
			`GROUP_AUTHORIZATION_FAILED: user "ann" may not read group "g"`, "--group g", true},
		{&kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKeys: []string{"tx"}}, "FindCoordinator tx",
			`TRANSACTIONAL_ID_AUTHORIZATION_FAILED: user "ann" may not write to transactional ID "tx"`, "--transactional-id tx", true},
		{&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "new"}}}, "CreateTopics new",
			`TOPIC_AUTHORIZATION_FAILED: user "ann" may not create topic "new"`, "--topic new --operation create", true},
		{&kmsg.DeleteGroupsRequest{Groups: []string{"a", "b"}}, "DeleteGroups a",
			`GROUP_AUTHORIZATION_FAILED: user "ann" may not delete group "a"`, "--group a --operation delete", false},
		{&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("orders")}}}, "Metadata orders",
			`TOPIC_AUTHORIZATION_FAILED: user "ann" may not describe topic "orders"`, "--topic orders --operation describe", false},
		{&kmsg.ProduceRequest{Acks: -1, Topics: []kmsg.ProduceRequestTopic{{Topic: "absent",
			Partitions: []kmsg.ProduceRequestTopicPartition{{}}}}}, "Produce absent",
			`TOPIC_AUTHORIZATION_FAILED: user "ann" may not write to topic "absent"`, "--topic absent --operation write", true},
		{&kmsg.FetchRequest{ReplicaID: -1, SessionEpoch: -1, Topics: []kmsg.FetchRequestTopic{{Topic: "orders",
			Partitions: []kmsg.FetchRequestTopicPartition{{}}}}}, "Fetch orders",
			`TOPIC_AUTHORIZATION_FAILED: user "ann" may not read topic "orders"`, "--topic orders --operation read", false},
		{&kmsg.OffsetCommitRequest{Group: "g", Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "orders",
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}}}}, "OffsetCommit orders",
			`GROUP_AUTHORIZATION_FAILED: user "ann" may not read group "g"`, "--group g", false},
	} {
		response, err := ann.Request(within(t), c.request)
		if err != nil {
			t.Fatal(err)
		}
		command := "trine acl allow ann " + c.command
		if e := s.wantRefusal(t, c.asked, c.text); e.Remedy == nil || e.Remedy.Command != command {
			t.Errorf("%s: got the remedy %+v, want %q", c.asked, e.Remedy, command)
		}
		if got := string(response.AppendTo(nil)); strings.Contains(got, command) != c.inResponse {
			t.Errorf("%s: got the response %q; command expected in it: %t", c.asked, got, c.inResponse)
		}
	}
}

func TestRefusalDoesNotRevealTheNameOfATopicID(t *testing.T) {
	s := guardedServer(t, Config{}, auth.Options{})
	s.user(t, "ann", "secret")
	s.topic(t, "payroll", 1, nil)
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(within(t), s.client(t))
	if err != nil {
		t.Fatal(err)
	}
	id := metadata.Topics[slices.IndexFunc(metadata.Topics, func(m kmsg.MetadataResponseTopic) bool { return *m.Topic == "payroll" })].TopicID
	ann := s.client(t, kgo.SASL(plain.Auth{User: "ann", Pass: "secret"}.AsMechanism())).SeedBrokers()[0]
	for _, request := range []kmsg.Request{
		&kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: id}}},
		&kmsg.ProduceRequest{Acks: -1, Topics: []kmsg.ProduceRequestTopic{{TopicID: id, Partitions: []kmsg.ProduceRequestTopicPartition{{}}}}},
	} {
		response, err := ann.Request(within(t), request)
		if err != nil {
			t.Fatal(err)
		}
		if got := string(response.AppendTo(nil)); strings.Contains(got, "payroll") {
			t.Errorf("%T reveals the name: %q", response, got)
		}
	}
	s.wantRefusal(t, "DeleteTopics", `TOPIC_AUTHORIZATION_FAILED: user "ann" may not delete topic "payroll"`)
	s.wantRefusal(t, "Produce payroll", `TOPIC_AUTHORIZATION_FAILED: user "ann" may not write to topic "payroll"`)
}

func TestRefusalReportsThatAuthenticationIsRequired(t *testing.T) {
	s := guardedServer(t, Config{}, auth.Options{Anonymous: []netip.Prefix{}})
	anonymous := s.client(t, kgo.RetryTimeout(time.Millisecond)).SeedBrokers()[0]
	if _, err := anonymous.Request(within(t), kmsg.NewPtrMetadataRequest()); err == nil {
		t.Fatal("an anonymous client received metadata")
	}
	s.wantRefusal(t, "Metadata", "authentication required: the client address is not in --anonymous-from")
}
