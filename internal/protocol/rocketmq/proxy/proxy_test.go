package proxy

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"trine/internal/protocol/rocketmq/wire"
)

// RocketMQ needs enableLmq, enableMultiDispatch, enablePropertyFilter and recallMessageEnable.
var recordFrom = flag.String("record", "", "PROXY,BROKER: addresses of an empty RocketMQ, whose answers replace "+recorded)

const (
	recorded    = "testdata/proxy-5.5.0.txt"
	differences = "testdata/proxy.other" // lines that Trine has instead, with reasons
)

// TestAnswersAreThoseOfRocketMQsProxy plays the calls of script_test.go, and compares every field of every answer.
func TestAnswersAreThoseOfRocketMQsProxy(t *testing.T) {
	t.Parallel()
	s := &script{served: serve(t, Options{}), patience: pollFor + answerIn}
	s.proxy, s.broker, _ = strings.Cut(*recordFrom, ",")
	if *recordFrom == "" {
		s.proxy = s.Addr().String()
	} else {
		s.patience = 8 * time.Second
	}
	s.play()
	if *recordFrom != "" {
		if err := os.WriteFile(recorded, []byte(strings.Join(s.lines, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, other := answers(t, recorded), answers(t, differences)
	if len(want) != len(s.lines) {
		t.Errorf("%d answers are recorded, the script has %d", len(want), len(s.lines))
	}
	for _, line := range s.lines {
		call, got, _ := strings.Cut(line, " | ")
		if ours, differs := other[call]; differs && ours == want[call] {
			t.Errorf("%s is no difference", call)
		} else if differs {
			want[call] = ours
		}
		if got != want[call] {
			t.Errorf("%s\n got %s\nwant %s", call, got, want[call])
		}
	}
}

func answers(t *testing.T, file string) map[string]string {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if call, answer, is := strings.Cut(strings.TrimSpace(line), " | "); is {
			all[call] = answer
		}
	}
	return all
}

// script is a conversation with Trine, or with RocketMQ if broker is set.
type script struct {
	*served
	proxy, broker string
	patience      time.Duration // for messages that may not come
	lines         []string
}

// admin sends a request to the broker.
func (s *script) admin(code int, body string, fields ...string) {
	write := func(w *wire.Writer) {
		for pair := range slices.Chunk(fields, 2) {
			w.Str(pair[0], pair[1])
		}
	}
	var a wire.Command
	if s.broker == "" {
		a = s.remoting(code, write, []byte(body))
	} else if err := exchange(s.t.Context(), s.broker, code, write, body, &a); err != nil {
		s.t.Fatal(err)
	}
	if a.Code != wire.Success {
		s.t.Fatalf("%s %s: %d %s", fields, body, a.Code, a.Remark)
	}
}

func exchange(ctx context.Context, at string, code int, fields func(*wire.Writer), body string, answer *wire.Command) error {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", at)
	if err != nil {
		return err
	}
	defer c.Close()
	var w wire.Writer
	w.Begin(wire.JSON, code, 1, 0, "")
	fields(&w)
	w.Body()
	w.B = append(w.B, body...)
	w.End()
	if _, err := c.Write(w.B); err != nil {
		return err
	}
	frame := make([]byte, 4)
	if _, err := io.ReadFull(c, frame); err != nil {
		return err
	}
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
	if _, err := io.ReadFull(c, frame[4:]); err != nil {
		return err
	}
	return answer.Parse(frame)
}

// varying are fields of which only counts that they are there: times, addresses, and what clients pass back unread.
var varying = []string{"Broker.name", "store_timestamp", "store_host", "delivery_timestamp", "receipt_handle", "recall_handle",
	"transaction_id"}

// text writes a message on one line. The wording of a status is left out.
func text(m proto.Message) string {
	var parts []string
	r := m.ProtoReflect()
	for i := range r.Descriptor().Fields().Len() {
		f := r.Descriptor().Fields().Get(i)
		ends := func(name string) bool { return strings.HasSuffix(string(f.FullName()), "."+name) }
		if !r.Has(f) || ends("Status.message") {
			continue
		}
		var values []string
		switch v := r.Get(f); {
		case slices.ContainsFunc(varying, ends):
			values = []string{"*"}
		case f.IsMap():
			for key, value := range v.Map().Range {
				if key.String() != "INNER_MULTI_DISPATCH" { // the name of a file of RocketMQ's
					values = append(values, key.String()+"="+value.String())
				}
			}
			if values == nil {
				continue
			}
			slices.Sort(values)
		case f.IsList():
			for k := range v.List().Len() {
				values = append(values, valueText(f, v.List().Get(k)))
			}
		default:
			values = []string{valueText(f, v)}
		}
		parts = append(parts, string(f.Name())+":"+strings.Join(values, ","))
	}
	return "{" + strings.Join(parts, " ") + "}"
}

func valueText(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch f.Kind() {
	case protoreflect.MessageKind:
		return text(v.Message().Interface())
	case protoreflect.EnumKind:
		return string(f.Enum().Values().ByNumber(v.Enum()).Name())
	case protoreflect.BytesKind:
		return fmt.Sprintf("%q", v.Bytes())
	}
	return v.String()
}
