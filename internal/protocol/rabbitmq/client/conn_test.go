package client

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/wire"
)

// openChannel returns a channel to a scripted server, which discards what it receives. Call it in a synctest bubble.
func openChannel(t *testing.T, budget *socket.Budget) (ch *Channel, server net.Conn) {
	socket, server := net.Pipe()
	t.Cleanup(func() { _ = server.Close() })
	go func() {
		for _, m := range []wire.Method{&wire.ConnectionStart{Mechanisms: []byte("PLAIN")}, &wire.ConnectionTune{},
			&wire.ConnectionOpenOk{}, &wire.ChannelOpenOk{}} {
			_, _ = server.Read(make([]byte, 4096))
			_, _ = server.Write(wire.AppendMethod(nil, m.ID().Class()/20, m)) // channel 1 for the class 20
		}
		_, _ = io.Copy(io.Discard, server)
	}()
	u, _ := ParseURI("amqp://mq")
	conn, err := Open(t.Context(), socket, u, "test", budget, nil)
	if err == nil {
		ch, err = conn.Channel(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return ch, server
}

func delivery(p wire.Properties, size int) []byte {
	b := wire.AppendDeliver(nil, 1, "consumer", 1, false, "", "key")
	return wire.AppendContent(b, 1, p, make([]byte, size), defaultFrameMax)
}

func TestPropertiesAreKeptByteForByte(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ch, server := openChannel(t, socket.NewBudget(1<<30))
		// Libraries that decode properties lose empty strings, the order of headers, and repeated headers.
		f := wire.Fields{Flags: wire.HasContentType | wire.HasHeaders, Headers: wire.Table(nil).PutInt("z", 1).PutInt32("a", 2).PutBool("z", true)}
		_, _ = server.Write(delivery(f.Append(nil), 0))
		<-ch.Ready()
		if got := ch.Messages()[0].Properties; !bytes.Equal(got, f.Append(nil)) {
			t.Errorf("got %x", got)
		}
	})
}

func TestReadingStopsAtTheMemoryLimit(t *testing.T) {
	for budgetSize, want := range map[int64]int{1 << 30: 15, 32 << 20: 3, 1 << 20: 1} {
		synctest.Test(t, func(t *testing.T) {
			budget := socket.NewBudget(budgetSize)
			ch, server := openChannel(t, budget)
			go func() { _, _ = server.Write(bytes.Repeat(delivery(wire.NoProperties, 1<<20), 20)) }()
			synctest.Wait()
			messages := ch.Messages()
			if len(messages) != want || budget.Used() < min(int64(want)<<20, budgetSize/2) {
				t.Fatalf("read %d messages and used %d bytes, want %d messages", len(messages), budget.Used(), want)
			}
			ch.Release(messages[0])
			synctest.Wait()
			if n := len(ch.Messages()); n != 1 {
				t.Errorf("read %d messages after one was released", n)
			}
			ch.Conn.Close()
			if synctest.Wait(); budget.Used() != 0 {
				t.Errorf("%d bytes are still in use", budget.Used())
			}
		})
	}
}

func TestMisbehavingServerEndsTheConnection(t *testing.T) {
	deliver := wire.AppendDeliver(nil, 1, "consumer", 1, false, "", "key")
	for _, c := range []struct {
		sent []byte
		want string
	}{
		{nil, "missed heartbeats"},
		{[]byte("HTTP/1.1 400 Bad Request"), "malformed"},
		{wire.AppendFrame(nil, wire.FrameBody, 1, []byte("x")), "malformed"},
		{wire.AppendFrame(wire.AppendHeader(bytes.Clone(deliver), 1, 1, wire.NoProperties), wire.FrameBody, 1, []byte("xy")), "malformed"},
		{wire.AppendHeader(bytes.Clone(deliver), 1, 1<<40, wire.NoProperties), "malformed"},
	} {
		synctest.Test(t, func(t *testing.T) {
			ch, server := openChannel(t, socket.NewBudget(1<<30))
			_, _ = server.Write(c.sent)
			if <-ch.Done(); !strings.Contains(ch.Err().Error(), c.want) {
				t.Errorf("got %q, want %q", ch.Err(), c.want)
			}
		})
	}
}

func TestCallWaitsWhileReadingIsPaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ch, server := openChannel(t, socket.NewBudget(1<<30))
		deliveries := bytes.Repeat(delivery(wire.NoProperties, retainedMax/2), 2)
		go func() { _, _ = server.Write(wire.AppendMethod(deliveries, 1, &wire.QueueBindOk{})) }()
		release := time.AfterFunc(callTimeout*3/2, func() { ch.Release(ch.Messages()[0]) })
		defer release.Stop()
		if _, err := ch.Call(t.Context(), &wire.QueueBind{}); err != nil {
			t.Error(err)
		}
	})
}
