package wire

import (
	"bytes"
	"encoding/hex"
	"strings"
	"testing"

	"trine/internal/protocol/rabbitmq/encoding"
)

func empty(d encoding.Descriptor) Performative {
	return map[encoding.Descriptor]Performative{
		encoding.Open: &Open{}, encoding.Begin: &Begin{}, encoding.Attach: &Attach{}, encoding.Flow: &Flow{},
		encoding.Transfer: &Transfer{}, encoding.Disposition: &Disposition{}, encoding.Detach: &Detach{},
		encoding.End: &End{}, encoding.Close: &Close{}, encoding.SASLMechanisms: &SASLMechanisms{},
		encoding.SASLInit: &SASLInit{}, encoding.SASLOutcome: &SASLOutcome{},
	}[d]
}

// decode parses a whole frame. It returns nil for an incomplete frame or an unknown performative.
func decode(b []byte) (Performative, *Error) {
	f, size, err := Cut(b, 1<<20)
	if err != nil || size > len(b) {
		return nil, err
	}
	fields, _, err := f.Performative()
	p := empty(fields.Descriptor())
	if err != nil || p == nil {
		return nil, err
	}
	return p, p.Parse(fields)
}

func samples() []Performative {
	fields := Fields("key", "value")
	failure := &Error{NotFound, strings.Repeat("long ", 60), fields}
	return []Performative{
		&SASLMechanisms{[]string{"PLAIN", "ANONYMOUS"}},
		&SASLInit{"PLAIN", []byte("\x00a\x00b")},
		&SASLOutcome{SASLAuth},
		&Open{"container", "vhost:a", 4096, 7, 1000, []string{"A"}, fields},
		&Begin{Some(3), 1, 2, 300, 4},
		&Attach{Name: "link", Handle: 9, Role: Receiver, SenderSettleMode: Settled, ReceiverSettleMode: Second,
			Source: &Terminus{[]byte("/queues/q"), 1, "never", 5, true, fields, []string{"c"}, "copy", fields, fields, []string{"o"}},
			Target: &Terminus{Address: []byte{}}, InitialDeliveryCount: Some(0), MaxMessageSize: 1 << 40,
			OfferedCapabilities: []string{"x"}, Properties: fields},
		&Attach{Name: "transactions", Coordinator: true},
		&Flow{IncomingWindow: 400},
		&Flow{Some(1), 2, 3, 4, Some(5), Some(6), Some(7), Some(8), true, true, fields},
		&Transfer{Handle: 1, DeliveryID: Some(1 << 31), Tag: []byte("tag"), Settled: true, More: true},
		&Transfer{Handle: 1, ReceiverSettleMode: Second, Aborted: true},
		&Disposition{Receiver, 1, 1, true, State{Kind: encoding.Accepted}},
		&Disposition{Sender, 1, 9, false, State{Kind: encoding.Rejected, Error: failure}},
		&Disposition{Receiver, 1, 9, true, State{Kind: encoding.Modified, DeliveryFailed: true, Annotations: fields}},
		&Detach{2, true, failure},
		&End{},
		&Close{failure},
	}
}

func TestPerformativesSurviveARoundTrip(t *testing.T) {
	for _, want := range samples() {
		frame := AppendFrame(nil, FrameAMQP, 1, want)
		got, err := decode(frame)
		if err != nil || !bytes.Equal(AppendFrame(nil, FrameAMQP, 1, got), frame) {
			t.Errorf("decoded %+v as %+v, %v", want, got, err)
		}
		for n := range frame {
			if _, size, err := Cut(frame[:n], 1<<20); err != nil || size <= n {
				t.Fatalf("Cut of %d of %d bytes = %d, %v", n, len(frame), size, err)
			}
		}
	}
}

func TestMalformedFramesAreRefused(t *testing.T) {
	for frame, want := range map[string]string{
		"00000007 02000000":                          "minimum frame size",
		"ffffffff 02000000":                          "(4294967295 bytes) > maximum frame size",
		"00000008 01000000":                          "minimum data offset",
		"00000008 03000000":                          "data offset (12 bytes) > frame size",
		"00000009 02000000 45":                       "expected a described list",
		"0000000b 02000000 005314":                   "truncated",
		"0000000c 02000000 00531445":                 "invalid transfer: mandatory field handle",
		"0000000c 02000000 00531045":                 "invalid open: mandatory field container-id",
		"00000010 02000000 005316c00301a100":         "invalid detach: expected a field of type uint",
		"00000014 02000000 005312c00704a10043415003": "unknown settle mode",
	} {
		b, _ := hex.DecodeString(strings.ReplaceAll(frame, " ", ""))
		if _, err := decode(b); err == nil || !strings.Contains(err.Description, want) {
			t.Errorf("%s: error %v, want %q", frame, err, want)
		}
	}
}

func FuzzFrame(f *testing.F) {
	for _, p := range samples() {
		f.Add(AppendFrame(nil, FrameAMQP, 0, p))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := decode(b)
		if err != nil || p == nil {
			return
		}
		first := AppendFrame(nil, FrameAMQP, 0, p)
		again, err := decode(first)
		if err != nil || !bytes.Equal(AppendFrame(nil, FrameAMQP, 0, again), first) {
			t.Fatalf("%+v changed to %+v, %v", p, again, err)
		}
	})
}
