package rocketmq

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/monitor"
)

// cppHeartbeat sends a heartbeat of a member of group "cg" as the C++ client does, and returns the response.
func (r *raw) cppHeartbeat(model int, version string) wire.Command {
	r.t.Helper()
	header := `{"code":34,"extFields":{"AccessKey":"","OnsChannel":"ALIYUN","Signature":""},"flag":0,"language":"CPP",` +
		`"opaque":1,"remark":"","version":63}` + "\n"
	body := fmt.Sprintf(`{"clientID":"cpp","consumerDataSet":[{"consumeFromWhere":4,"consumeType":1,"groupName":"cg",`+
		`"messageModel":%d,"subscriptionDataSet":[{"codeSet":[0],"subString":"paid","subVersion":%q,"tagsSet":["paid"],`+
		`"topic":"topic"}]}]}`+"\n", model, version)
	frame := binary.BigEndian.AppendUint32(nil, uint32(4+len(header)+len(body)))
	frame = binary.BigEndian.AppendUint32(frame, uint32(len(header)))
	if _, err := r.c.Write(append(frame, header+body...)); err != nil {
		r.t.Fatal(err)
	}
	for {
		if c := r.next(); c.IsAnswer() {
			return c
		}
	}
}

func TestCPPConsumerJoinsItsGroup(t *testing.T) {
	for ordinal, model := range []string{"BROADCASTING", "CLUSTERING"} {
		s := serve(t, Options{})
		r := s.raw(t)
		wantCode(t, r.cppHeartbeat(ordinal, "1798353600123"), wire.Success)
		got := string(r.ask(wire.ConsumerConns, fields{"consumerGroup": "cg"}, "").Body)
		for _, want := range []string{`"language":"CPP"`, `"consumeFromWhere":"CONSUME_FROM_FIRST_OFFSET"`, `"consumeType":"CONSUME_PASSIVELY"`,
			`"messageModel":"` + model + `"`, `"subVersion":1798353600123`, `"expressionType":"TAG"`} {
			if !strings.Contains(got, want) {
				t.Errorf("%s not found in %s", want, got)
			}
		}
	}
}

func TestInvalidHeartbeatErrorNamesTheField(t *testing.T) {
	r := serve(t, Options{}).raw(t)
	for want, c := range map[string]wire.Command{
		"invalid messageModel 2":  r.cppHeartbeat(2, "1"),
		"invalid messageModel -1": r.cppHeartbeat(-1, "1"),
		`invalid subVersion "v1"`: r.cppHeartbeat(1, "v1"),
		"clientID is required":    r.ask(wire.HeartBeat, nil, "{}"),
	} {
		if c.Code != wire.SystemError || !strings.Contains(string(c.Remark), want) {
			t.Errorf("got code %d and %q, want an error with %q", c.Code, c.Remark, want)
		}
	}
}

func TestEachMemberReceivesAResetInItsOwnForm(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic(t, "topic", 2)
	tool, java, cpp := s.raw(t), s.raw(t), s.raw(t)
	for range 3 {
		wantCode(t, tool.put("topic", 1, "", "message"), wire.Success)
	}
	wantCode(t, java.ask(wire.HeartBeat, nil, heartbeat("java", "cg", "topic")), wire.Success)
	wantCode(t, cpp.cppHeartbeat(1, "1"), wire.Success)
	wantCode(t, tool.ask(wire.ResetOffsets, fields{"topic": "topic", "group": "cg", "timestamp": -1, "isForce": true}, ""), wire.Success)
	const queue = `{"brokerName":"broker-1",%s"queueId":%d,"topic":"topic"}`
	for member, want := range map[*raw]string{
		java: fmt.Sprintf(`{"offsetTable":{`+queue+`:0,`+queue+`:3}}`, "", 0, "", 1),
		cpp:  fmt.Sprintf(`{"offsetTable":[`+queue+`,`+queue+`]}`, `"offset":0,`, 0, `"offset":3,`, 1),
	} {
		c := member.next()
		for c.Code != wire.ResetClientOffsets {
			c = member.next()
		}
		if string(c.Body) != want {
			t.Errorf("got %s, want %s", c.Body, want)
		}
	}
}

func TestCPPBatchIsStoredAsSeparateMessages(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic(t, "topic", 1)
	r := s.raw(t)
	var batch []byte
	for _, body := range []string{"one", "two"} {
		batch = binary.BigEndian.AppendUint32(batch, uint32(22+len(body)))
		batch = append(batch, make([]byte, 12)...) // magic number, checksum and flag
		batch = binary.BigEndian.AppendUint32(batch, uint32(len(body)))
		batch = append(append(batch, body...), 0, 0) // no properties
	}
	wantCode(t, r.ask(wire.SendMessage, fields{"producerGroup": "pg", "topic": "topic", "queueId": 0, "sysFlag": 0, "flag": 0,
		"bornTimestamp": 1700000000000, "unitMode": 0, "batch": 1}, string(batch)), wire.Success)
	if _, got := r.get("topic", 0, 0, nil); len(got) != 2 || string(got[1].Body) != "two" {
		t.Errorf("got %+v, want two messages", got)
	}
}

func TestCPPMemberReceivesAResetFromOnlyOneNode(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic(t, "topic", 1)
	cpp := s.raw(t)
	wantCode(t, cpp.cppHeartbeat(1, "1"), wire.Success)
	resets := func() (n int) {
		at := []monitor.Progress{{Topic: "topic", Broker: "broker-1", Offset: new(core.Offset)}}
		if err := s.Survey().SetOffsets(t.Context(), "cg", at); err != nil {
			t.Fatal(err)
		}
		cpp.pushed = nil
		cpp.ask(wire.ConsumerList, fields{"consumerGroup": "cg"}, "") // the response follows the reset
		for _, c := range cpp.pushed {
			if c.Code == wire.ResetClientOffsets {
				n++
			}
		}
		return n
	}
	if n := resets(); n != 1 {
		t.Errorf("the member's only node sent %d resets, want 1", n)
	}
	other := core.Change{Key: memberKey("cg", "cpp", s.broker.Self().Node+1), Value: []byte("{}")}
	s.broker.Cluster().Put([]core.Change{other}, func(core.Revision, error) {})
	s.broker.Idle()
	if n := resets(); n != 0 {
		t.Errorf("the first of the member's two nodes sent %d resets, want 0", n)
	}
}
