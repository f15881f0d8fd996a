package rocketmq_test

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/membership"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/monitor"
	. "trine/tests/support/rocketmqtest"
)

// cppHeartbeat sends a heartbeat of a member of group "cg" as the C++ client does, and returns the response.
func cppHeartbeat(r *Client, model int, version string) wire.Command {
	r.T.Helper()
	header := `{"code":34,"extFields":{"AccessKey":"","OnsChannel":"ALIYUN","Signature":""},"flag":0,"language":"CPP",` +
		`"opaque":1,"remark":"","version":63}` + "\n"
	body := fmt.Sprintf(`{"clientID":"cpp","consumerDataSet":[{"consumeFromWhere":4,"consumeType":1,"groupName":"cg",`+
		`"messageModel":%d,"subscriptionDataSet":[{"codeSet":[0],"subString":"paid","subVersion":%q,"tagsSet":["paid"],`+
		`"topic":"topic"}]}]}`+"\n", model, version)
	frame := binary.BigEndian.AppendUint32(nil, uint32(4+len(header)+len(body)))
	frame = binary.BigEndian.AppendUint32(frame, uint32(len(header)))
	if _, err := r.Conn.Write(append(frame, header+body...)); err != nil {
		r.T.Fatal(err)
	}
	for {
		if c := r.Next(); c.IsAnswer() {
			return c
		}
	}
}

func TestCPPConsumerJoinsItsGroup(t *testing.T) {
	for ordinal, model := range []string{"BROADCASTING", "CLUSTERING"} {
		s := Serve(t, Options{})
		r := s.Dial(t)
		WantCode(t, cppHeartbeat(r, ordinal, "1798353600123"), wire.Success)
		got := string(r.Ask(wire.ConsumerConns, Fields{"consumerGroup": "cg"}, "").Body)
		for _, want := range []string{`"language":"CPP"`, `"consumeFromWhere":"CONSUME_FROM_FIRST_OFFSET"`, `"consumeType":"CONSUME_PASSIVELY"`,
			`"messageModel":"` + model + `"`, `"subVersion":1798353600123`, `"expressionType":"TAG"`} {
			if !strings.Contains(got, want) {
				t.Errorf("%s not found in %s", want, got)
			}
		}
	}
}

func TestInvalidHeartbeatErrorNamesTheField(t *testing.T) {
	r := Serve(t, Options{}).Dial(t)
	for want, c := range map[string]wire.Command{
		"invalid messageModel 2":  cppHeartbeat(r, 2, "1"),
		"invalid messageModel -1": cppHeartbeat(r, -1, "1"),
		`invalid subVersion "v1"`: cppHeartbeat(r, 1, "v1"),
		"clientID is required":    r.Ask(wire.HeartBeat, nil, "{}"),
	} {
		if c.Code != wire.SystemError || !strings.Contains(string(c.Remark), want) {
			t.Errorf("got code %d and %q, want an error with %q", c.Code, c.Remark, want)
		}
	}
}

func TestEachMemberReceivesAResetInItsOwnForm(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 2)
	tool, java, cpp := s.Dial(t), s.Dial(t), s.Dial(t)
	for range 3 {
		WantCode(t, tool.Produce("topic", 1, "", "message"), wire.Success)
	}
	WantCode(t, java.Ask(wire.HeartBeat, nil, Heartbeat("java", "cg", "topic")), wire.Success)
	WantCode(t, cppHeartbeat(cpp, 1, "1"), wire.Success)
	WantCode(t, tool.Ask(wire.ResetOffsets, Fields{"topic": "topic", "group": "cg", "timestamp": -1, "isForce": true}, ""), wire.Success)
	const queue = `{"brokerName":"broker-1",%s"queueId":%d,"topic":"topic"}`
	for member, want := range map[*Client]string{
		java: fmt.Sprintf(`{"offsetTable":{`+queue+`:0,`+queue+`:3}}`, "", 0, "", 1),
		cpp:  fmt.Sprintf(`{"offsetTable":[`+queue+`,`+queue+`]}`, `"offset":0,`, 0, `"offset":3,`, 1),
	} {
		c := member.Next()
		for c.Code != wire.ResetClientOffsets {
			c = member.Next()
		}
		if string(c.Body) != want {
			t.Errorf("got %s, want %s", c.Body, want)
		}
	}
}

func TestCPPBatchIsStoredAsSeparateMessages(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	var batch []byte
	for _, body := range []string{"one", "two"} {
		batch = binary.BigEndian.AppendUint32(batch, uint32(22+len(body)))
		batch = append(batch, make([]byte, 12)...) // magic number, checksum and flag
		batch = binary.BigEndian.AppendUint32(batch, uint32(len(body)))
		batch = append(append(batch, body...), 0, 0) // no properties
	}
	WantCode(t, r.Ask(wire.SendMessage, Fields{"producerGroup": "pg", "topic": "topic", "queueId": 0, "sysFlag": 0, "flag": 0,
		"bornTimestamp": 1700000000000, "unitMode": 0, "batch": 1}, string(batch)), wire.Success)
	if _, got := r.Pull("topic", 0, 0, nil); len(got) != 2 || string(got[1].Body) != "two" {
		t.Errorf("got %+v, want two messages", got)
	}
}

func TestCPPMemberReceivesAResetFromOnlyOneNode(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	cpp := s.Dial(t)
	WantCode(t, cppHeartbeat(cpp, 1, "1"), wire.Success)
	resets := func() (n int) {
		at := []monitor.Progress{{Topic: "topic", Broker: "broker-1", Offset: new(core.Offset)}}
		if err := s.Survey().SetOffsets(t.Context(), "cg", at); err != nil {
			t.Fatal(err)
		}
		cpp.Pushed = nil
		cpp.Ask(wire.ConsumerList, Fields{"consumerGroup": "cg"}, "") // the response follows the reset
		for _, c := range cpp.Pushed {
			if c.Code == wire.ResetClientOffsets {
				n++
			}
		}
		return n
	}
	if n := resets(); n != 1 {
		t.Errorf("the member's only node sent %d resets, want 1", n)
	}
	other := core.Change{Key: membership.MemberKey("cg", "cpp", s.Broker.Self().Node+1), Value: []byte("{}")}
	s.Broker.Cluster().Put([]core.Change{other}, func(core.Revision, error) {})
	s.Broker.Idle()
	if n := resets(); n != 0 {
		t.Errorf("the first of the member's two nodes sent %d resets, want 0", n)
	}
}
