package kafka

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/sharegroup/inflight"
)

func TestShareGroupSettingsApplyToOpenPartitionsOfThatGroup(t *testing.T) {
	s := serve(t, Config{})
	s.topic(t, "jobs", 1, nil)
	s.produce(t, "jobs", make([]string, 150)...)
	exact := func(q *kmsg.ShareFetchRequest) { q.ShareAcquireMode, q.MaxWaitMillis = 1, 30_000 }
	renewal := func(q *kmsg.ShareFetchRequest) { q.IsRenewAck, q.MaxBytes, q.MinBytes, q.MaxWaitMillis = true, 0, 0, 0 }
	for _, c := range []struct{ group, renewed, afterTwoDeliveries string }{
		{"limited", fmt.Sprint("ack ", errcode.InvalidRecordState), "1-1x1"},
		{"other", "", "0-0x3"},
	} {
		s.tellGroup(t, c.group, "share.auto.offset.reset", "earliest")
		m := s.sharer(t, c.group, "jobs", "a")
		expect := func(step, got, want string) {
			t.Helper()
			if got != want {
				t.Errorf("group %s, %s: got %q, want %q", c.group, step, got, want)
			}
		}
		release := func() { expect("release", m.fetch(0, ackOf(0, 0, inflight.Release), nil), "") }
		expect("first delivery", m.fetch(1, nil, exact), "0-0x1")
		s.tellGroup(t, "limited", "share.delivery.count.limit", "2")
		s.tellGroup(t, "limited", "share.renew.acknowledge.enable", " FALSE")
		expect("renewal", m.fetch(0, ackOf(0, 0, inflight.Renew), renewal), c.renewed)
		release()
		expect("second delivery", m.fetch(1, nil, exact), "0-0x2")
		release()
		expect("third fetch", m.fetch(1, nil, exact), c.afterTwoDeliveries)
	}
	s.tellGroup(t, "small", "share.auto.offset.reset", "earliest")
	s.tellGroup(t, "small", "share.partition.max.record.locks", "100")
	got := s.sharer(t, "small", "jobs", "a").fetch(500, nil, exact)
	if want := "0-99x1"; got != want {
		t.Errorf("with 100 locks: got %q, want %q", got, want)
	}
}

func TestShareGroupSettingsAreValidated(t *testing.T) {
	p := newPeer(t, Config{})
	for _, c := range []struct {
		name, value, refusal string
	}{
		{"share.delivery.count.limit", "1", "at least 2"},
		{"share.delivery.count.limit", "11", "group.share.max.delivery.count.limit"},
		{"share.partition.max.record.locks", "4001", "group.share.max.partition.max.record.locks"},
		{"share.renew.acknowledge.enable", "no", "true or false"},
	} {
		q := &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
			ResourceName: "g", Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: c.name, Value: &c.value}}}}}
		got := ask[*kmsg.AlterConfigsResponse](p, q, 2).Resources[0]
		if got.ErrorCode != errcode.InvalidConfig || !strings.Contains(text(got.ErrorMessage), c.refusal) {
			t.Errorf("%+v: got code %d, %q", c, got.ErrorCode, text(got.ErrorMessage))
		}
	}
}
