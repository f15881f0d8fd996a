package rocketmq_test

import (
	"strings"
	"testing"

	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func TestSettingsAreInForceAtOnceAtEveryNode(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 1)
	r, other := s.Dial(t), s.Beside(t, Options{}).Dial(t)
	large := strings.Repeat("x", 5<<20)
	WantCode(t, r.Produce("t", 0, "", large), wire.MessageIllegal)
	for _, line := range []string{"fileReservedTime=24", "maxMessageSize=8388608", "timerMaxDelaySec=604800",
		"messageDelayLevel=" + strings.Repeat("2h ", 19) + "100s"} {
		WantCode(t, r.Ask(wire.UpdateBrokerConfig, nil, line+"\n"), wire.Success)
		if !r.HasSetting(line) || !other.HasSetting(line) {
			t.Errorf("%s is not shown", line)
		}
	}
	WantCode(t, other.Produce("t", 0, "", large), wire.Success)
	WantCode(t, r.Produce("t", 0, wire.PropDelaySeconds+"\x01500000\x02", "in six days"), wire.Success)
	if st := s.Node.View.Topic([]byte("t")).Parts[0].Queues[0].Stream.Load(); st.Keep.MsMax != 24*3600_000 {
		t.Errorf("messages are kept for %d ms", st.Keep.MsMax)
	}
	// Messages that wait already do so no longer than their level says now, and further levels have queues.
	WantCode(t, r.Produce("t", 0, wire.PropDelay+"\x0120\x02", "soon"), wire.Success)
	WantCode(t, r.Ask(wire.UpdateBrokerConfig, nil, "messageDelayLevel="+strings.Repeat("2h ", 19)+"1s"), wire.Success)
	s.Await(t, "the delayed message", func() bool {
		_, ms := other.Pull("t", 0, 1, nil)
		return len(ms) > 0 && string(ms[0].Body) == "soon"
	})
}

func TestWhatCannotBeSetIsRefusedWhole(t *testing.T) {
	s := Serve(t, Options{})
	r := s.Dial(t)
	for _, body := range []string{"fileReservedTime=24\nmaxMessageSize=99999999999", "fileReservedTime=24\nlistenPort=1",
		"fileReservedTime=24\ntrineMode=none"} {
		c := r.Ask(wire.UpdateBrokerConfig, nil, body)
		WantCode(t, c, wire.InvalidParameter)
		if !r.HasSetting("fileReservedTime=72") || !strings.Contains(string(c.Remark), strings.Split(body[20:], "=")[1]) {
			t.Errorf("%q: %s", body, c.Remark)
		}
	}
	// A script may repeat what is so.
	WantCode(t, r.Ask(wire.UpdateBrokerConfig, nil, "autoCreateTopicEnable=true\nbrokerName=broker-1"), wire.Success)
}

func TestOfConfigurationAndAdministratorTheLastChangeCounts(t *testing.T) {
	s := Serve(t, Options{Settings: map[string]string{"fileReservedTime": "24", "maxMessageSize": "1000"}})
	r := s.Dial(t)
	Await(t, "the settings of the start", func() bool { return r.HasSetting("fileReservedTime=24") && r.HasSetting("maxMessageSize=1000") })
	WantCode(t, r.Ask(wire.UpdateBrokerConfig, nil, "fileReservedTime=48\nmaxMessageSize=2000"), wire.Success)
	again := s.Beside(t, Options{Settings: map[string]string{"fileReservedTime": "24", "maxMessageSize": "3000"}})
	r = again.Dial(t)
	Await(t, "the changed setting", func() bool { return r.HasSetting("maxMessageSize=3000") })
	if !r.HasSetting("fileReservedTime=48") {
		t.Error("what an administrator changed is gone after a start with the old configuration")
	}
	for _, g := range []string{topology.SharedGroup, "broker-1"} {
		if size := again.Node.View.Group(g).Settings.MessageBytes; size != 3000 {
			t.Errorf("%s takes messages of %d bytes", g, size)
		}
	}
}
