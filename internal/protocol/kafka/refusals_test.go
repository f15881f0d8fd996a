package kafka

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"trine/internal/front"
	"trine/internal/front/auth"
)

func (s *server) wantRefusal(t *testing.T, asked, text string) {
	t.Helper()
	got := s.events.Since(0, front.EventRefused)
	if !slices.ContainsFunc(got, func(e front.Event) bool { return e.Asked == asked && e.Text == text }) {
		t.Errorf("no refusal of %s with the text %q in %+v", asked, text, got)
	}
}

func TestRefusalNamesResourceAndMissingPermission(t *testing.T) {
	s := guardedServer(t, Config{}, auth.Options{})
	s.user(t, "ann", "secret")
	ann := s.client(t, kgo.SASL(plain.Auth{User: "ann", Pass: "secret"}.AsMechanism())).SeedBrokers()[0]
	for _, c := range []struct {
		request     kmsg.Request
		asked, text string
	}{
		{&kmsg.HeartbeatRequest{Group: "billing"},
			"Heartbeat", `GROUP_AUTHORIZATION_FAILED: missing read permission on group "billing"`},
		{&kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKeys: []string{"tx"}},
			"FindCoordinator tx", `TRANSACTIONAL_ID_AUTHORIZATION_FAILED: missing describe permission on transaction "tx"`},
		{&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "orders"}}},
			"CreateTopics orders", `TOPIC_AUTHORIZATION_FAILED: missing create permission on topic "orders"`},
		// The event is about the first group, so it must not name the permission for the second.
		{&kmsg.DeleteGroupsRequest{Groups: []string{"a", "b"}}, "DeleteGroups a", "GROUP_AUTHORIZATION_FAILED"},
	} {
		if _, err := ann.Request(within(t), c.request); err != nil {
			t.Fatal(err)
		}
		s.wantRefusal(t, c.asked, c.text)
	}
}

func TestRefusalReportsThatAuthenticationIsRequired(t *testing.T) {
	s := guardedServer(t, Config{}, auth.Options{Anonymous: []netip.Prefix{}})
	anonymous := s.client(t, kgo.RetryTimeout(time.Millisecond)).SeedBrokers()[0]
	if _, err := anonymous.Request(within(t), kmsg.NewPtrMetadataRequest()); err == nil {
		t.Fatal("an anonymous client received metadata")
	}
	s.wantRefusal(t, "Metadata", "authentication required: the client address is not in --anonymous-from")
}
