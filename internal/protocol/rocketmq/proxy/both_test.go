package proxy

import (
	"bytes"
	"compress/zlib"
	"maps"
	"testing"

	"google.golang.org/protobuf/proto"

	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// sendOld sends a message as a client of release 4.
func (s *served) sendOld(topic, body string, flags int64, props map[string]string) {
	s.t.Helper()
	var p []byte
	for k, v := range props {
		p = wire.AppendProp(p, k, v)
	}
	a := s.remoting(wire.SendMessageV2, func(w *wire.Writer) {
		for k, v := range map[string]string{"a": "producers", "b": topic, "c": topology.TemplateTopic, "d": "4", "e": "0",
			"h": "0", "j": "0", "i": string(p)} {
			w.Str(k, v)
		}
		w.Int("f", flags)
		w.Int("g", 1234)
	}, []byte(body))
	if a.Code != wire.Success {
		s.t.Fatalf("send: %d %s", a.Code, a.Remark)
	}
}

func TestConsumersByGRPCGetWhatOlderProducersSay(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic("topic", "NORMAL", 1)
	var packed bytes.Buffer
	z := zlib.NewWriter(&packed)
	z.Write([]byte("a long body"))
	z.Close()
	s.sendOld("topic", packed.String(), wire.SysCompressed, map[string]string{wire.PropTags: "tag", wire.PropKeys: "a b",
		wire.PropUniqueKey: "id", wire.PropWait: "true", "colour": "blue", "name with spaces": "ä=ö"})
	c := s.dial("client")
	_, got := c.receive("group", "topic", nil)
	if len(got) != 1 {
		t.Fatalf("%d messages", len(got))
	}
	sys := got[0].SystemProperties
	if string(got[0].Body) != "a long body" || sys.BodyEncoding != v2.Encoding_IDENTITY || sys.GetTag() != "tag" ||
		len(sys.Keys) != 2 || sys.MessageId != "id" || sys.BornTimestamp.AsTime().UnixMilli() != 1234 ||
		!maps.Equal(got[0].UserProperties, map[string]string{"colour": "blue", "name with spaces": "ä=ö"}) {
		t.Errorf("%v", got[0])
	}
}

func TestOlderConsumersGetWhatProducersByGRPCSay(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic("topic", "FIFO", 1)
	m := message("topic", "id", "body")
	m.UserProperties = map[string]string{"colour": "blue"}
	m.SystemProperties.MessageType, m.SystemProperties.MessageGroup = v2.MessageType_FIFO, proto.String("orders")
	m.SystemProperties.Tag, m.SystemProperties.Keys = proto.String("tag"), []string{"a", "b"}
	s.dial("client").send(m)
	a := s.remoting(wire.PullMessage, func(w *wire.Writer) {
		for k, v := range map[string]string{"consumerGroup": "group", "topic": "topic", "queueId": "0", "queueOffset": "0",
			"maxMsgNums": "32", "sysFlag": "4", "commitOffset": "0", "suspendTimeoutMillis": "0", "subscription": "*",
			"subVersion": "0", "expressionType": "TAG"} {
			w.Str(k, v)
		}
	}, nil)
	got, _, err := wire.ParseMessage(a.Body)
	if err != nil {
		t.Fatal(a.Code, string(a.Remark), err)
	}
	for name, want := range map[string]string{"colour": "blue", wire.PropTags: "tag", wire.PropKeys: "a b",
		wire.PropUniqueKey: "id", wire.PropShardingKey: "orders"} {
		if v := wire.Prop(got.Props, name); string(v) != want {
			t.Errorf("%s is %q, not %q", name, v, want)
		}
	}
	if string(got.Body) != "body" {
		t.Errorf("the body is %q", got.Body)
	}
}

func TestAPropertyThatIsNoTextDoesNotBlockItsMessage(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic("topic", "NORMAL", 1)
	s.sendOld("topic", "body", 0, map[string]string{"colour": "gr\xfcn"})
	if st, ms := s.dial("client").receive("group", "topic", nil); len(ms) != 1 || ms[0].UserProperties["colour"] != "gr\uFFFDn" {
		t.Errorf("%v %v", st, ms)
	}
}
