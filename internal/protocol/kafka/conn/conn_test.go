package conn_test

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/kafkatest"
)

// recorder keeps the requests that its handlers have not answered.
type recorder struct {
	wire    *socket.Socketless
	conn    *conn.Conn
	started []*conn.Request
}

func newRecorder(t *testing.T) *recorder {
	node, rec := kafkatest.NewNode(t), &recorder{}
	hold := func(r *conn.Request) error {
		rec.started = append(rec.started, r)
		return nil
	}
	server := node.Server(conn.HandleRaw(kmsg.Produce, conn.Versions{}, hold), conn.HandleRaw(kmsg.Heartbeat, conn.Versions{}, hold))
	rec.wire = socket.NewSocketless(socket.Info{}, node.Now)
	rec.conn = server.Open(env.Listener, rec.wire)
	return rec
}

// send numbers the requests from 0.
func (rec *recorder) send(requests ...kmsg.Request) {
	for i, req := range requests {
		rec.wire.Feed(rec.conn, kmsg.NewRequestFormatter().AppendRequest(nil, req, int32(i)))
	}
}

// reply answers a started request, and returns the numbers of the responses that were sent as a result.
func (rec *recorder) reply(i int) (sent []uint32) {
	r := rec.started[i]
	r.Resume(func() {
		r.Reply(&kmsg.HeartbeatResponse{})
		parts, _ := rec.wire.Out().Take(nil, nil)
		for b := bytes.Join(parts, nil); len(b) > 0; b = b[4+binary.BigEndian.Uint32(b):] {
			sent = append(sent, binary.BigEndian.Uint32(b[4:]))
		}
	})
	return sent
}

func TestProduceRequestsOverlapAndAreAnsweredInOrder(t *testing.T) {
	rec := newRecorder(t)
	rec.send(&kmsg.ProduceRequest{}, &kmsg.ProduceRequest{}, &kmsg.HeartbeatRequest{})
	if len(rec.started) != 2 {
		t.Fatalf("%d requests have started, want both Produce requests and not the other", len(rec.started))
	}
	if sent := rec.reply(1); len(sent) > 0 {
		t.Errorf("the responses %v have overtaken the first", sent)
	}
	if sent := rec.reply(0); !slices.Equal(sent, []uint32{0, 1}) || len(rec.started) != 3 {
		t.Errorf("got the responses %v with %d started requests, want [0 1] and 3", sent, len(rec.started))
	}
}

func TestRequestIsNotResumedAfterItsConnectionWasClosed(t *testing.T) {
	rec := newRecorder(t)
	rec.send(&kmsg.HeartbeatRequest{})
	r, notified := rec.started[0], false
	r.Resume(func() { r.Client().OnClose(func(bool) { notified = true }) })
	rec.wire.Close(rec.conn)
	if resumed := r.TryResume(func() {}); resumed || !notified {
		t.Errorf("resumed is %t and notified is %t, want false and true", resumed, notified)
	}
}

func TestResponseWithAnOverlongStringEndsTheConnectionAfterEarlierResponses(t *testing.T) {
	rec := newRecorder(t)
	rec.send(&kmsg.ProduceRequest{}, &kmsg.ProduceRequest{}, &kmsg.ProduceRequest{})
	r := rec.started[1]
	r.Resume(func() {
		r.Reply(&kmsg.SASLHandshakeResponse{SupportedMechanisms: []string{strings.Repeat("x", 1<<15)}})
	})
	rec.reply(2)
	if sent := rec.reply(0); !slices.Equal(sent, []uint32{0}) || !r.Client().Stopping() {
		t.Errorf("got the responses %v, want only the first one and a closed connection", sent)
	}
}
