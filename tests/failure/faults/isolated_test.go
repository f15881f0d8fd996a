package faults

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Nodes 2 and 3 are paused, which node 1 cannot tell from being cut off.
func TestIsolatedNodeClosesOnlyConnectionsThatNeedAMajority(t *testing.T) {
	c := devWithDefaultTimeout(t, 3)
	host := c.Hosts[0]
	topic(t, kafka(t, c.Addresses("9092", 0)), "votes", "majority")
	channels, closed := map[string]*amqp.Channel{}, map[string]chan *amqp.Error{}
	for _, kind := range []string{"classic", "quorum"} {
		ch := channel(t, host)
		if _, err := ch.QueueDeclare(kind, true, false, false, false, amqp.Table{"x-queue-type": kind}); err != nil {
			t.Fatal(err)
		}
		if _, err := ch.Consume(kind, "", true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
		channels[kind], closed[kind] = ch, ch.NotifyClose(make(chan *amqp.Error, 1))
	}
	client, err := net.Dial("tcp", host+":9092")
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Write(new(kmsg.RequestFormatter).AppendRequest(nil, &kmsg.MetadataRequest{Version: 4}, 1)); err != nil {
		t.Fatal(err)
	}

	for _, node := range []int{2, 3} {
		c.Do(t, "pause", node)
		defer c.Do(t, "resume", node)
	}
	select {
	case e := <-closed["quorum"]:
		if e == nil || e.Code != amqp.ConnectionForced {
			t.Errorf("the quorum queue's consumer got %v, want CONNECTION_FORCED", e)
		}
	case <-time.After(20 * time.Second):
		t.Fatal("the quorum queue's consumer is still connected")
	}
	_ = client.SetReadDeadline(time.Now().Add(20 * time.Second))
	if _, err := io.Copy(io.Discard, client); err != nil {
		t.Errorf("the Kafka connection was not closed: %v", err)
	}
	if code, text := answered(t, host, "/readyz"); code != http.StatusServiceUnavailable {
		t.Errorf("/readyz: %d %s", code, text)
	}
	if err := channels["classic"].Confirm(false); err != nil {
		t.Fatalf("the classic queue's client: %v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	confirm, err := channels["classic"].PublishWithDeferredConfirm("", "classic", false, false, amqp.Publishing{})
	if err != nil {
		t.Fatal(err)
	}
	if acked, err := confirm.WaitContext(ctx); !acked {
		t.Errorf("the classic queue did not confirm: %v", err)
	}
}
