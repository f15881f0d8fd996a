package transfer

import (
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/outbound"
)

// fakeBroker serves one channel. It rejects every published message, and closes a connection that reads nothing for
// 30 seconds.
type fakeBroker struct {
	socket      net.Conn
	messageSize int // of those that it delivers
	prefetch    atomic.Int64
	published   atomic.Uint64
}

func (b *fakeBroker) write(data []byte) {
	_ = b.socket.SetWriteDeadline(time.Now().Add(30 * time.Second))
	if _, err := b.socket.Write(data); err != nil {
		_ = b.socket.Close()
	}
}

func (b *fakeBroker) deliver() {
	body := make([]byte, b.messageSize)
	for tag := range uint64(b.prefetch.Load()) {
		deliver := wire.AppendDeliver(nil, 1, "consumer", tag+1, false, "", "key")
		b.write(wire.AppendContent(deliver, 1, wire.NoProperties, body, 128<<10))
	}
	for range 100 {
		time.Sleep(time.Second)
		b.write(wire.AppendHeartbeat(nil))
	}
}

func (b *fakeBroker) serve() {
	_, _ = io.ReadFull(b.socket, make([]byte, len(wire.ProtocolHeader)))
	b.write(wire.AppendMethod(nil, 0, &wire.ConnectionStart{Mechanisms: []byte("PLAIN")}))
	for head := make([]byte, 7); ; {
		if _, err := io.ReadFull(b.socket, head); err != nil {
			return
		}
		payload := make([]byte, binary.BigEndian.Uint32(head[3:])+1)
		if _, _ = io.ReadFull(b.socket, payload); head[0] != wire.FrameMethod {
			continue
		}
		switch m, _ := wire.ParseMethod(payload[:len(payload)-1]); m := m.(type) {
		case *wire.ConnectionStartOk:
			b.write(wire.AppendMethod(nil, 0, &wire.ConnectionTune{}))
		case *wire.ConnectionOpen:
			b.write(wire.AppendMethod(nil, 0, &wire.ConnectionOpenOk{}))
		case *wire.ChannelOpen:
			b.write(wire.AppendMethod(nil, 1, &wire.ChannelOpenOk{}))
		case *wire.ConfirmSelect:
			b.write(wire.AppendMethod(nil, 1, &wire.ConfirmSelectOk{}))
		case *wire.BasicQos:
			b.prefetch.Store(int64(m.PrefetchCount))
			b.write(wire.AppendMethod(nil, 1, &wire.BasicQosOk{}))
		case *wire.BasicConsume:
			b.write(wire.AppendMethod(nil, 1, &wire.BasicConsumeOk{}))
			go b.deliver()
		case *wire.BasicPublish:
			b.write(wire.AppendConfirm(nil, 1, b.published.Add(1), false, true))
		}
	}
}

// moveToFullQueue runs one attempt without a spool, for at most 80 seconds.
func moveToFullQueue(t *testing.T, r *Run, prefetch, messageSize int) (source, dest *fakeBroker, status Status) {
	ctx, cancel := context.WithTimeout(t.Context(), 80*time.Second)
	defer cancel()
	open := func(uri string) (*fakeBroker, *client.Channel) {
		near, far := net.Pipe()
		b := &fakeBroker{socket: far, messageSize: messageSize}
		go b.serve()
		t.Cleanup(func() { _ = far.Close(); time.Sleep(time.Hour) })
		u, _ := client.ParseURI(uri)
		conn, err := client.Open(ctx, near, u, "test", socket.NewBudget(1<<30), nil)
		if err != nil {
			t.Fatal(err)
		}
		ch, err := conn.Channel(ctx)
		if err != nil {
			t.Fatal(err)
		}
		return b, ch
	}
	m := &Mover{AckMode: OnConfirm, Prefetch: prefetch}
	source, m.Source = open("amqp://source")
	dest, m.Dest = open("amqp://")
	if err := r.Consume(ctx, m, "queue", "", nil); err != nil {
		t.Fatal(err)
	}
	if err := r.Move(ctx, m); ctx.Err() == nil {
		return source, dest, Status{Reason: err.Error()}
	}
	return source, dest, r.Status()
}

func newTestRun(t *testing.T) *Run {
	core := fronttest.New()
	t.Cleanup(core.Close)
	s := NewSupervisor(Options{Core: core, Policy: &outbound.Policy{}, Log: slog.New(slog.DiscardHandler)})
	return &Run{w: s.newWorker(&Spec{}, 0)}
}

func TestPrefetchShrinksAfterAStalledConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestRun(t)
		if _, _, status := moveToFullQueue(t, r, 40, 1<<20); !strings.Contains(status.Reason, "closed the connection") {
			t.Fatalf("the first attempt: %+v", status)
		}
		if source, _, status := moveToFullQueue(t, r, 40, 1<<20); status.Reason != "" || source.prefetch.Load() != 15 {
			t.Errorf("the second attempt has the prefetch count %d: %+v", source.prefetch.Load(), status)
		}
	})
}

func TestOnlyTheOldestRejectedMessageIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const messages, attemptsMax = 100, 50
		if _, dest, _ := moveToFullQueue(t, newTestRun(t), messages, 1); dest.published.Load() > messages+attemptsMax {
			t.Errorf("%d messages were published %d times", messages, dest.published.Load())
		}
	})
}

func TestOversizedMessageIsReportedWithoutReconnecting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, dest, status := moveToFullQueue(t, newTestRun(t), 1, client.MessageSizeMax+1)
		if status.State != Failed || !strings.Contains(status.Reason, "exceeds the limit") || dest.published.Load() > 0 {
			t.Errorf("%d messages were published: %+v", dest.published.Load(), status)
		}
	})
}
