package client

import (
	"bytes"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/wire"
)

// sendTimeout is how long RabbitMQ waits for a client that does not read.
const sendTimeout = 30 * time.Second

func withSpool(t *testing.T, ch *Channel, free int64) *Spool {
	ch.Conn.mu.Lock()
	defer ch.Conn.mu.Unlock()
	ch.Conn.spool = &Spool{Dir: t.TempDir(), Room: func() (int64, int64) { return free, 1 << 20 }}
	return ch.Conn.spool
}

func numberedContent(n int) (wire.Properties, []byte) {
	f := wire.Fields{Flags: wire.HasPriority, Priority: uint8(n)}
	return f.Append(nil), bytes.Repeat([]byte{byte(n)}, 1<<20)
}

// deliverNumbered sends messages of 1 MiB, and returns how many the client has accepted within the send timeout.
func deliverNumbered(server net.Conn, channel uint16, count int) int {
	for n := range count {
		_ = server.SetWriteDeadline(time.Now().Add(sendTimeout))
		properties, body := numberedContent(n)
		b := wire.AppendDeliver(nil, channel, "consumer", uint64(n+1), false, "", "key")
		if _, err := server.Write(wire.AppendContent(b, channel, properties, body, defaultFrameMax)); err != nil {
			return n
		}
	}
	synctest.Wait()
	return count
}

func TestWaitingMessagesAreSpooledInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 60
		budget := socket.NewBudget(1 << 30)
		ch, server := openChannel(t, budget)
		spool := withSpool(t, ch, 1<<40)
		if n := deliverNumbered(server, 1, count); n != count || ch.Spooled() != count-15 {
			t.Fatalf("the client read %d of %d messages, and spooled %d", n, count, ch.Spooled())
		}
		if files, _ := os.ReadDir(spool.Dir); len(files) > 0 {
			t.Errorf("a crash would leave %v", files)
		}
		for n := 0; n < count; {
			<-ch.Ready()
			messages := ch.Messages()
			if budget.Used() > retainedMax {
				t.Fatalf("%d bytes are in memory", budget.Used())
			}
			for _, m := range messages {
				if properties, body := numberedContent(n); !bytes.Equal(m.Properties, properties) || !bytes.Equal(m.Body, body) {
					t.Fatalf("message %d has changed", n)
				}
				ch.Release(m)
				n++
			}
		}
		if !ch.Idle() || spool.used.Load() != 0 {
			t.Errorf("idle: %t, %d bytes in the spool", ch.Idle(), spool.used.Load())
		}
		deliverNumbered(server, 1, 20)
		if ch.Close(); spool.used.Load() != 0 || budget.Used() > 1<<10 || ch.SafePrefetch() != 0 {
			t.Errorf("a closed channel keeps %d bytes on disk and %d in memory", spool.used.Load(), budget.Used())
		}
	})
}

func TestSlowDestinationDoesNotSlowReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ch, server := openChannel(t, socket.NewBudget(1<<30))
		withSpool(t, ch, 1<<40)
		go func() {
			for ch.Err() == nil {
				for _, m := range ch.Messages() {
					select {
					case <-time.After(time.Second):
						ch.Release(m)
					case <-ch.Done():
					}
				}
				time.Sleep(time.Millisecond)
			}
		}()
		began := time.Now()
		if deliverNumbered(server, 1, 30); time.Since(began) > 5*time.Second {
			t.Errorf("reading took %v", time.Since(began))
		}
		ch.Close()
		time.Sleep(time.Second)
	})
}

func TestBlockedChannelDoesNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		blocked, server := openChannel(t, socket.NewBudget(1<<30))
		withSpool(t, blocked, 1<<40)
		time.AfterFunc(time.Second, func() { _, _ = server.Write(wire.AppendMethod(nil, 2, &wire.ChannelOpenOk{})) })
		other, err := blocked.Conn.Channel(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		deliverNumbered(server, 1, 20)
		deliverNumbered(server, 2, 3)
		for range 3 {
			messages := other.Messages()
			if len(messages) != 1 {
				t.Fatalf("the other channel got %d messages, want 1", len(messages))
			}
			other.Release(messages[0])
		}
	})
}

func TestReadingStopsIfMessagesCannotBeSpooled(t *testing.T) {
	for name, c := range map[string]struct {
		free  int64
		noAck bool
	}{"near the disk alarm": {free: 5 << 19}, "without acknowledgments": {free: 1 << 40, noAck: true}} {
		synctest.Test(t, func(t *testing.T) {
			ch, server := openChannel(t, socket.NewBudget(1<<30))
			withSpool(t, ch, c.free)
			time.AfterFunc(time.Second, func() { _, _ = server.Write(wire.AppendMethod(nil, 1, &wire.BasicConsumeOk{})) })
			if _, err := ch.Call(t.Context(), &wire.BasicConsume{NoAck: c.noAck}); err != nil {
				t.Fatal(err)
			}
			n := deliverNumbered(server, 1, 20)
			_ = server.Close()
			if <-ch.Done(); n != 15 || ch.SafePrefetch() != 15 {
				t.Errorf("%s: read %d messages and suggested the prefetch count %d, want 15", name, n, ch.SafePrefetch())
			}
			time.Sleep(time.Second)
		})
	}
}

func TestOversizedMessageKeepsTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ch, server := openChannel(t, socket.NewBudget(1<<30))
		deliver := wire.AppendDeliver(nil, 1, "consumer", 1, false, "", "key")
		const part, size = 1 << 16, MessageSizeMax + 1<<16
		_, _ = server.Write(wire.AppendHeader(deliver, 1, size, wire.NoProperties))
		frame := wire.AppendFrame(nil, wire.FrameBody, 1, make([]byte, part))
		for range size / part {
			_, _ = server.Write(frame)
		}
		deliverNumbered(server, 1, 1)
		messages := ch.Messages()
		if len(messages) != 2 || messages[0].Err == nil || messages[0].Body != nil || messages[1].Err != nil {
			t.Fatalf("got %d messages, and the error %v", len(messages), ch.Err())
		}
	})
}

func TestOversizedPropertiesEndOnlyTheChannel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ch, _ := openChannel(t, socket.NewBudget(1<<30))
		f := wire.Fields{Flags: wire.HasHeaders, Headers: wire.Table(nil).PutString("h", strings.Repeat("x", defaultFrameMax))}
		if ch.Publish(&Message{Properties: f.Append(nil)}, false); !IsCode(ch.Err(), wire.PreconditionFailed) || ch.Conn.Err() != nil {
			t.Errorf("channel: %v; connection: %v", ch.Err(), ch.Conn.Err())
		}
	})
}
