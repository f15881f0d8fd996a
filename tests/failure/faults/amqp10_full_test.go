//go:build full

package faults

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	goamqp "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
)

func TestAMQP10LinksOnAnotherNodeOutliveTheLeader(t *testing.T) {
	c := dev(t, 3)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	admin, err := amqp.Dial("amqp://guest:guest@" + c.Hosts[0] + ":5672")
	must(err)
	defer admin.Close()
	ch, err := admin.Channel()
	must(err)
	for _, kind := range []string{"classic", "quorum"} {
		_, err = ch.QueueDeclare(kind, true, false, false, false, amqp.Table{"x-queue-type": kind})
		must(err)
	}
	c.Until(t, 1, c.Whole)
	var queue struct{ Node string }
	must(c.API("GET", "guest:guest", "queues/%2F/classic", "", &queue))
	leader, err := strconv.Atoi(strings.TrimPrefix(queue.Node, "trine@node")) // of both queues, unless its disk was slow
	must(err)

	conn, err := goamqp.Dial(ctx, "amqp://guest:guest@"+c.Hosts[leader%3]+":5672", nil)
	must(err)
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	must(err)
	send := func(queue string, bodies []string) {
		t.Helper()
		sender, err := session.NewSender(ctx, "/queues/"+queue, nil)
		must(err)
		for _, body := range bodies {
			must(sender.Send(ctx, goamqp.NewMessage([]byte(body)), nil))
		}
	}
	expect := func(r *goamqp.Receiver, bodies []string) (all []*goamqp.Message) {
		t.Helper()
		for _, want := range bodies {
			m, err := r.Receive(ctx, nil)
			must(err)
			if string(m.GetData()) != want {
				t.Fatalf("received %q, want %q", m.GetData(), want)
			}
			all = append(all, m)
		}
		return all
	}

	t.Log("browsing a queue that has no replica on the client's node")
	send("classic", lines(0, 5))
	browser, err := session.NewReceiver(ctx, "/queues/classic", &goamqp.ReceiverOptions{Credit: 10,
		SourceDistributionMode: goamqp.SourceDistributionModeCopy})
	must(err)
	expect(browser, lines(0, 5))
	must(browser.Close(ctx))
	classic, err := session.NewReceiver(ctx, "/queues/classic", &goamqp.ReceiverOptions{Credit: 10})
	must(err)
	expect(classic, lines(0, 5))

	t.Log("killing the leader while a link has credit and unsettled deliveries")
	quorum, err := session.NewReceiver(ctx, "/queues/quorum", &goamqp.ReceiverOptions{Credit: -1})
	must(err)
	must(quorum.IssueCredit(20))
	send("quorum", lines(0, 10))
	unsettled := expect(quorum, lines(0, 10))
	c.Do(t, "kill", leader)
	send("quorum", lines(10, 15))
	for _, m := range append(unsettled, expect(quorum, lines(10, 10))...) {
		must(quorum.AcceptMessage(ctx, m))
	}
	must(quorum.DrainCredit(ctx, nil))
	if m := quorum.Prefetched(); m != nil {
		t.Fatalf("received %q without credit", m.GetData())
	}
	must(quorum.IssueCredit(20))
	expect(quorum, lines(20, 5))

	_, err = classic.Receive(ctx, nil)
	if e := (*goamqp.LinkError)(nil); !errors.As(err, &e) || e.RemoteErr == nil || e.RemoteErr.Condition != goamqp.ErrCondIllegalState {
		t.Errorf("the link to the classic queue ended with %v, want amqp:illegal-state", err)
	}
}
