package wire

import (
	"bytes"
	"encoding/hex"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"trine/internal/protocol/rabbitmq/mqtttopic"
)

// decode decodes the first packet in b. It returns a pointer to the packet's struct, or the Type of a ping.
func decode(v Version, b []byte) (packet any, err error) {
	h, err := ParseHeader(v, b)
	if err != nil {
		return nil, err
	}
	if len(b) < h.PacketSize() {
		return nil, ErrIncomplete
	}
	body := b[h.Size:h.PacketSize()]
	switch h.Type {
	case TypeConnect:
		p := new(Connect)
		return p, p.Decode(body)
	case TypeAuth:
		p := new(Auth)
		return p, p.Decode(body)
	case TypePublish:
		p := new(Publish)
		return p, p.DecodeFromServer(v, h.Flags, body)
	case TypePuback, TypePubrec, TypePubrel, TypePubcomp:
		p := new(Ack)
		return p, p.Decode(v, h.Type, body)
	case TypePingreq, TypePingresp:
		return h.Type, nil
	}
	p := map[Type]interface{ Decode(Version, []byte) error }{
		TypeConnack: new(Connack), TypeSubscribe: new(Subscribe), TypeSuback: new(Suback),
		TypeUnsubscribe: new(Unsubscribe), TypeUnsuback: new(Unsuback), TypeDisconnect: new(Disconnect),
	}[h.Type]
	return p, p.Decode(v, body)
}

// encode is the inverse of decode.
func encode(v Version, packet any) []byte {
	switch p := packet.(type) {
	case interface{ Append([]byte) []byte }:
		return p.Append(nil)
	case interface{ Append(Version, []byte) []byte }:
		return p.Append(v, nil)
	}
	if packet == TypePingreq {
		return AppendPingreq(nil)
	}
	return AppendPingresp(nil)
}

// unhex parses hexadecimal bytes. Text in single quotes is a string with its size.
func unhex(text string) (b []byte) {
	for i, part := range strings.Split(text, "'") {
		if i%2 == 1 {
			b = append(append(b, 0, byte(len(part))), part...)
			continue
		}
		digits, err := hex.DecodeString(strings.ReplaceAll(part, " ", ""))
		if err != nil {
			panic(err)
		}
		b = append(b, digits...)
	}
	return b
}

// frame is like unhex, but inserts the size of the body after the first byte.
func frame(text string) []byte {
	b := unhex(text)
	return slices.Insert(b, 1, byte(len(b)-1))
}

var invalidPackets = []struct {
	version Version
	packet  string
	reason  Reason
	text    string
}{
	{V5, "00", MalformedPacket, "reserved packet type 0"},
	{V311, "f0", MalformedPacket, "reserved packet type 15"},
	{V311, "80 0001 'a' 00", MalformedPacket, "header flags"},
	{V5, "6a 0001", MalformedPacket, "header flags"},
	{V5, "e1", MalformedPacket, "header flags"},
	{V31, "c0 00", MalformedPacket, "unexpected body"},

	{V311, "10 'MQTT' 04 03 0000 'c'", MalformedPacket, "reserved flag"},
	{V311, "10 'MQTT' 04 0a 0000 'c'", MalformedPacket, "without a will"},
	{V5, "10 'MQTT' 05 22 0000 00 'c'", MalformedPacket, "without a will"},
	{V31, "10 'MQIsdp' 03 1e 0000 'c' 't' 'p'", MalformedPacket, "Will QoS is 3"},
	{V311, "10 'MQTT' 04 42 0000 'c' 'password'", MalformedPacket, "requires a user name"},
	{V311, "10 'MQTT' 04 82 0000 'c'", MalformedPacket, "needs 2 bytes"},
	{V311, "10 'MQTT' 04 02 0000 'c' 'user'", MalformedPacket, "6 unexpected bytes"},
	{V311, "10 'MQTT' 04 02 0000 0001 ff", MalformedPacket, "client identifier contains invalid UTF-8"},
	{V311, "10 'MQTT' 04 82 0000 'c' 0001 00", MalformedPacket, "user name contains"},
	{V311, "10 'MQTT' 04 06 0000 'c' 'a/+' ''", TopicNameInvalid, "invalid will"},
	{V311, "10 'MQTT' 04 06 0000 'c' '' ''", TopicNameInvalid, "invalid will"},
	{V311, "10 'MQTT' 04 00 0000 ''", ClientIDNotValid, "persistent session"},
	{V31, "10 'MQIsdp' 03 02 0000 ''", ClientIDNotValid, "MQTT 3.1 requires"},
	{V5, "10 'MQTT' 05 02 0000 03 21 0000 'c'", ProtocolError, "Receive Maximum is 0"},
	{V5, "10 'MQTT' 05 02 0000 05 27 00000000 'c'", ProtocolError, "Maximum Packet Size is 0"},
	{V5, "10 'MQTT' 05 02 0000 02 17 02 'c'", ProtocolError, "Request Problem Information is 2"},
	{V5, "10 'MQTT' 05 02 0000 04 16 'x' 'c'", ProtocolError, "requires an Authentication Method"},
	{V5, "10 'MQTT' 05 02 0000 05 18 00000001 'c'", MalformedPacket, "Will Delay Interval is not allowed"},
	{V5, "10 'MQTT' 05 06 0000 00 'c' 03 23 0001 't' ''", MalformedPacket, "Topic Alias is not allowed"},

	{V311, "20 00 06", ProtocolError, "unknown return code"},
	{V311, "20 02 00", ProtocolError, "Session Present is 2"},
	{V5, "20 01 87 00", ProtocolError, "refused"},
	{V5, "20 00 8e 00", ProtocolError, "0x8E is not allowed"},
	{V5, "20 00 00 02 24 02", ProtocolError, "Maximum QoS is 2"},

	{V311, "36 't' 0001", MalformedPacket, "QoS is 3"},
	{V311, "38 't'", ProtocolError, "DUP"},
	{V311, "32 't' 0000", ProtocolError, "identifier is 0"},
	{V311, "30 ''", ProtocolError, "topic is empty"},
	{V5, "30 '' 00", ProtocolError, "topic is empty"},
	{V311, "30 'a#'", TopicNameInvalid, "wildcard"},
	{V311, "30 0003 eda080", MalformedPacket, "invalid UTF-8"},
	{V311, "30 0002 c080", MalformedPacket, "invalid UTF-8"},
	{V311, "30 ffff 61", MalformedPacket, "needs 65535 bytes"},
	{V5, "30 't'", MalformedPacket, "variable byte integer"},
	{V5, "30 't' 8000", MalformedPacket, "variable byte integer"},
	{V5, "30 't' ffffffff7f", MalformedPacket, "variable byte integer"},
	{V5, "30 't' ffffff7f", MalformedPacket, "needs 268435455 bytes"},
	{V5, "30 't' 03 02 00000001", MalformedPacket, "needs 4 bytes"},
	{V5, "30 't' 02 04 00", MalformedPacket, "unknown property 0x04"},
	{V5, "30 't' 02 ff 00", MalformedPacket, "unknown property 0xFF"},
	{V5, "30 't' 04 0100 0100", ProtocolError, "appears twice"},
	{V5, "30 't' 02 0102", ProtocolError, "Payload Format Indicator is 2"},
	{V5, "30 't' 03 23 0000", TopicAliasInvalid, "Topic Alias is 0"},
	{V5, "30 't' 04 08 '+'", ProtocolError, "Response Topic"},
	{V5, "30 't' 07 26 'k' 0001 00", MalformedPacket, "User Property contains"},

	{V311, "40 0001 00", MalformedPacket, "unexpected bytes"},
	{V5, "40 0001 92", ProtocolError, "0x92 is not allowed"},
	{V5, "62 0001 80", ProtocolError, "0x80 is not allowed"},
	{V5, "50 0001 00 00 00", MalformedPacket, "unexpected bytes"},
	{V5, "70 0000", ProtocolError, "identifier is 0"},

	{V311, "82 0001", ProtocolError, "at least one"},
	{V311, "82 0001 'a'", MalformedPacket, "needs 1 bytes"},
	{V311, "82 0001 'a' 04", MalformedPacket, "reserved bits"},
	{V5, "82 0001 00 'a' 40", MalformedPacket, "reserved bits"},
	{V5, "82 0001 00 'a' 03", ProtocolError, "QoS"},
	{V5, "82 0001 00 'a' 30", ProtocolError, "Retain Handling"},
	{V5, "82 0001 00 '$share/g/a' 04", ProtocolError, "No Local"},
	{V5, "82 0001 00 'a' 00 'a/#/b' 00", TopicFilterInvalid, "a/#/b"},
	{V5, "82 0001 02 0b00 'a' 00", ProtocolError, "Subscription Identifier is 0"},
	{V5, "82 0001 04 0b01 0b02 'a' 00", ProtocolError, "appears twice"},
	{V311, "90 0001 87", ProtocolError, "unknown return code"},
	{V5, "90 0001 00 11", ProtocolError, "0x11 is not allowed"},
	{V5, "a2 0001 00", ProtocolError, "at least one"},
	{V311, "a2 0001 ''", TopicFilterInvalid, "empty"},
	{V311, "b0 0001 00", MalformedPacket, "unexpected bytes"},

	{V311, "e0 00", MalformedPacket, "unexpected bytes"},
	{V5, "e0 01", ProtocolError, "0x01 is not allowed"},
	{V5, "f0 18 00", ProtocolError, "Authentication Method is missing"},
}

func TestInvalidPacketsAreRejectedWithTheirReason(t *testing.T) {
	for _, c := range invalidPackets {
		if _, err := decode(c.version, frame(c.packet)); ReasonOf(err) != c.reason || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%v %s: got %v (%v), want %v (%s)", c.version, c.packet, ReasonOf(err), err, c.reason, c.text)
		}
	}
}

func TestUnusualPacketsAreAccepted(t *testing.T) {
	for _, c := range []struct {
		version Version
		packet  string
		want    any
	}{
		{V31, "10 'MQIsdp' 03 f9 0000 'c'", &Connect{Version: V31, ClientID: "c"}},
		{V31, "6a 0001", &Ack{Type: TypePubrel, PacketID: 1}},
		{V31, "38 't'", &Publish{Topic: "t", Dup: true, Payload: []byte{}}},
		{V5, "10 'MQTT' 05 40 0000 00 '' 0001 00", &Connect{Version: V5, Password: Some([]byte{0})}},
		{V5, "40 0001 00 00", &Ack{Type: TypePuback, PacketID: 1}},
		{V5, "e0 04", &Disconnect{Reason: DisconnectWithWill}},
		{V5, "f0", &Auth{}},
		{V5, "30 '\ufeff\x01' 0c 03 '' 0b01 0b01 02 00000000 ff", &Publish{Topic: "\ufeff\x01", Payload: []byte{0xff},
			Properties: Properties{ContentType: Some(""), SubscriptionIDs: []uint32{1, 1}, MessageExpiry: Some[uint32](0)}}},
	} {
		if got, err := decode(c.version, frame(c.packet)); err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%v %s: got %+v, %v; want %+v", c.version, c.packet, got, err, c.want)
		}
	}
}

func TestClientMayNotPublishASubscriptionIdentifier(t *testing.T) {
	if err := new(Publish).Decode(V5, 0, unhex("'t' 02 0b01")); ReasonOf(err) != ProtocolError {
		t.Errorf("got %v, want a protocol error", err)
	}
}

func TestConnectReportsTheVersionOfTheAnswer(t *testing.T) {
	for _, c := range []struct {
		body    string
		version Version
		reason  Reason
	}{
		{"'MQTT'", 0, MalformedPacket},
		{"'AMQP' 04", 0, UnsupportedProtocolVersion},
		{"'MQTT' 06", V311, UnsupportedProtocolVersion},
		{"'MQTT' 03", V311, UnsupportedProtocolVersion},
		{"'MQIsdp' 05", V311, UnsupportedProtocolVersion},
		{"'MQIsdp' 03", V31, MalformedPacket},
		{"'MQTT' 05 01", V5, MalformedPacket},
	} {
		var p Connect
		if err := p.Decode(unhex(c.body)); p.Version != c.version || ReasonOf(err) != c.reason {
			t.Errorf("%s: got %v and %v (%v), want %v and %v", c.body, p.Version, ReasonOf(err), err, c.version, c.reason)
		}
	}
}

func TestEarlierVersionsGetTheirOwnCodes(t *testing.T) {
	for reason, want := range map[Reason]byte{Success: 0, UnsupportedProtocolVersion: 1, ClientIDNotValid: 2,
		ServerBusy: 3, QuotaExceeded: 3, BadUsernameOrPassword: 4, NotAuthorized: 5, Banned: 5} {
		if code, ok := reason.ConnackCode(); code != want || !ok {
			t.Errorf("%v: got %d, %t; want %d", reason, code, ok, want)
		}
	}
	if _, ok := MalformedPacket.ConnackCode(); ok {
		t.Error("a malformed CONNECT has a return code")
	}
	text := Properties{ReasonString: Some("x")}
	for want, packet := range map[string]any{
		"20 00 00":       &Connack{SessionPresent: true, Properties: text},
		"40 0001":        &Ack{TypePuback, 1, NoMatchingSubscribers, text},
		"82 0001 'a' 01": &Subscribe{1, []Subscription{{"a", 1, true, true, SendNoRetained}}, text},
		"90 0001 02 80":  &Suback{1, []Reason{GrantedQoS2, NotAuthorized}, text},
		"b0 0001":        &Unsuback{1, []Reason{NoSubscriptionExisted}, text},
	} {
		if got := encode(V31, packet); !bytes.Equal(got, frame(want)) {
			t.Errorf("%+v: got %x, want %s", packet, got, want)
		}
	}
}

func TestHeaderSizesAtTheirBoundaries(t *testing.T) {
	for text, size := range map[string]int{"00": 0, "7f": 127, "8001": 128, "ff7f": 16383, "808001": 16384,
		"ffff7f": 2097151, "80808001": 2097152, "ffffff7f": MaxBodySize} {
		b := unhex("3b" + text)
		if h, err := ParseHeader(V5, b); err != nil || h != (Header{TypePublish, 0xb, len(b), size}) {
			t.Errorf("%s: got %+v, %v", text, h, err)
		}
		for n := range b {
			if _, err := ParseHeader(V5, b[:n]); !errors.Is(err, ErrIncomplete) {
				t.Errorf("%d bytes of %x: got %v", n, b, err)
			}
		}
	}
	if _, err := ParseHeader(V311, unhex("30 ffffffff")); ReasonOf(err) != MalformedPacket {
		t.Errorf("a fifth length byte: got %v", err)
	}
	for v, want := range map[Version]Reason{V311: Success, V5: MalformedPacket} {
		if _, err := ParseHeader(v, unhex("30 8100")); ReasonOf(err) != want {
			t.Errorf("a padded length in %v: got %v, want %v", v, err, want)
		}
	}
}

func TestListsAreLimited(t *testing.T) {
	for _, n := range []int{MaxListLength, MaxListLength + 1} {
		for _, packet := range []any{
			&Subscribe{PacketID: 1, Subscriptions: slices.Repeat([]Subscription{{Filter: "a"}}, n)},
			&Unsubscribe{PacketID: 1, Filters: slices.Repeat([]string{"a"}, n)},
			&Publish{Topic: "a", Properties: Properties{User: make([]UserProperty, n)}},
			&Publish{Topic: "a", Properties: Properties{SubscriptionIDs: slices.Repeat([]uint32{1}, n)}},
		} {
			if _, err := decode(V5, encode(V5, packet)); (n > MaxListLength) != (err != nil) {
				t.Errorf("%T with %d elements: got %v", packet, n, err)
			}
		}
	}
}

func TestOversizedStringDoesNotBreakTheFraming(t *testing.T) {
	long := strings.Repeat("x", MaxStringSize+1)
	got, err := decode(V5, encode(V5, &Publish{Topic: long, Payload: []byte("p"), Properties: Properties{ContentType: Some(long)}}))
	if err != nil || string(got.(*Publish).Payload) != "p" {
		t.Errorf("the payload is damaged, or decoding failed: %v", err)
	}
}

func TestPropertiesCanBeStoredOnTheirOwn(t *testing.T) {
	want := Properties{WillDelay: Some[uint32](3), User: []UserProperty{{"b", strings.Repeat("1", 200)}, {"a", ""}, {"b", "2"}}}
	b := want.Append(nil)
	got := Properties{ContentType: Some("stale")}
	rest, err := got.Decode(TypeWill, append(b, "rest"...))
	if err != nil || string(rest) != "rest" || !reflect.DeepEqual(got, want) || want.Size() != len(b) {
		t.Errorf("got %+v, %q, %v; Size is %d for %d bytes", got, rest, err, want.Size(), len(b))
	}
}

func TestPublishingAllocatesOnlyTheTopic(t *testing.T) {
	for _, v := range []Version{V311, V5} {
		body := encode(v, &Publish{Topic: "sensors/7", QoS: 1, PacketID: 1, Payload: []byte("21.5")})[2:]
		ackBody, out := []byte{0, 1}, make([]byte, 0, 100)
		allocations := testing.AllocsPerRun(10, func() {
			var p Publish
			var ack Ack
			if p.Decode(v, 2, body) != nil || ack.Decode(v, TypePuback, ackBody) != nil || !mqtttopic.Match("sensors/+", p.Topic) {
				t.Fatal("failed to decode")
			}
			out = ack.Append(v, p.Append(v, out[:0]))
		})
		if allocations != 1 {
			t.Errorf("%v: %v allocations, want 1", v, allocations)
		}
	}
}

// FuzzPacket checks that any input is rejected with an error that can be sent to the client, or survives a round trip.
func FuzzPacket(f *testing.F) {
	for _, c := range invalidPackets {
		f.Add(uint8(c.version), frame(c.packet))
	}
	for v, pairs := range pahoPairs() {
		for _, pair := range pairs {
			if b := encode(v, pair.ours); len(b) < 1000 {
				f.Add(uint8(v), b)
			}
		}
	}
	f.Fuzz(func(t *testing.T, version uint8, b []byte) {
		v := V31 + Version(version%3)
		packet, err := decode(v, b)
		if err != nil {
			reason := ReasonOf(err)
			_, isConnect := packet.(*Connect)
			sendable := isConnect && reason.ValidIn(TypeConnack) || !isConnect && reason.ValidIn(TypeDisconnect)
			if err != ErrIncomplete && (!sendable || reason <= UnspecifiedError || !mqtttopic.ValidString(err.Error()) || len(err.Error()) > 1000) {
				t.Fatalf("unsuitable error: %v: %q", reason, err)
			}
			return
		}
		encoded := encode(v, packet)
		if again, err := decode(v, encoded); err != nil || !reflect.DeepEqual(again, packet) {
			t.Fatalf("%+v became %+v, %v", packet, again, err)
		}
		if p, ok := packet.(*Publish); ok && (p.Size(v) != len(encoded) || len(p.AppendHead(v, nil))+len(p.Payload) != len(encoded)) {
			t.Fatalf("Size is %d, but the packet has %d bytes", p.Size(v), len(encoded))
		}
	})
}

func BenchmarkPublish(b *testing.B) {
	for _, v := range []Version{V311, V5} {
		packet := encode(v, &Publish{Topic: "sensors/7/temperature", QoS: 1, PacketID: 1, Payload: make([]byte, 64)})
		b.Run(v.String(), func(b *testing.B) {
			var p Publish
			var out []byte
			for b.Loop() {
				h, _ := ParseHeader(v, packet)
				if err := p.Decode(v, h.Flags, packet[h.Size:]); err != nil {
					b.Fatal(err)
				}
				out = p.Append(v, out[:0])
			}
		})
	}
}
