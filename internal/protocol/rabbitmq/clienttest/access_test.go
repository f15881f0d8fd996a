package clienttest

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	amqp "trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/service/auth"
)

func TestAUserMayDoWhatPermissionsSayAndNothingElse(t *testing.T) {
	b := fronttest.New(fronttest.RealTime())
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost})
	ok(t, err)
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	ok(t, g.Await(ctx))
	user, err := auth.PutUser(auth.Account{Name: "ann"}, "secret", auth.MinHashCost, rand.Reader)
	ok(t, err)
	permit, err := auth.Permit("ann", "/", auth.Permission{Configure: "^ann", Write: "^(ann|open)",
		Read: "^ann"})
	ok(t, err)
	put := make(chan error, 1)
	b.Cluster().Put([]core.Change{user, permit}, func(_ core.Revision, err error) { put <- err })
	ok(t, <-put)
	h := houseOver(t, b, amqp.Options{Gate: g})
	guest := h.channel()
	declare(t, guest, "open", nil)
	declare(t, guest, "shut", nil)
	ann := func() *amqp091.Channel {
		c, err := amqp091.Dial("amqp://ann:secret@" + h.server.Addr().String() + "/")
		ok(t, err)
		t.Cleanup(func() { _ = c.Close() })
		return open(t, c)
	}
	ch := ann()
	declare(t, ch, "ann-1", nil)
	ok(t, ch.ExchangeDeclare("ann-x", "fanout", true, false, false, false, nil))
	ok(t, ch.QueueBind("open", "", "ann-x", false, nil))
	publish(t, ch, "ann-x", "", "through")
	if d := mustGet(t, guest, "open"); string(d.Body) != "through" {
		t.Fatalf("%s", d.Body)
	}
	for want, try := range map[string]func(ch *amqp091.Channel) error{
		"configure access to queue 'bob' in vhost '/' refused for user 'ann'": func(ch *amqp091.Channel) error {
			_, err := ch.QueueDeclare("bob", true, false, false, false, nil)
			return err
		},
		"read access to queue 'open' in vhost '/' refused for user 'ann'": func(ch *amqp091.Channel) error {
			_, err := ch.Consume("open", "", false, false, false, false, nil)
			return err
		},
		"write access to queue 'shut' in vhost '/' refused for user 'ann'": func(ch *amqp091.Channel) error {
			return ch.QueueBind("shut", "", "ann-x", false, nil)
		},
		"write access to exchange 'amq.default' in vhost '/' refused for user 'ann'": func(ch *amqp091.Channel) error {
			closed := ch.NotifyClose(make(chan *amqp091.Error, 1))
			publish(t, ch, "", "shut", "x")
			return receive(t, closed)
		},
		"write access to exchange 'other' in vhost '/' refused for user 'ann'": func(ch *amqp091.Channel) error {
			_, err := ch.QueueDeclare("ann-2", true, false, false, false,
				table{"x-dead-letter-exchange": "other"})
			return err
		},
	} {
		err := try(ann())
		if e, is := err.(*amqp091.Error); !is || e.Code != 403 || !strings.HasSuffix(e.Reason, want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// TestConsumersEndWithTheRightToRead: by permissions that change, and with a user who is
// disabled.
func TestConsumersEndWithTheRightToRead(t *testing.T) {
	b := fronttest.New(fronttest.RealTime())
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost})
	ok(t, err)
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	ok(t, g.Await(ctx))
	put := func(c core.Change, err error) {
		t.Helper()
		ok(t, err)
		done := make(chan error, 1)
		b.Cluster().Put([]core.Change{c}, func(_ core.Revision, err error) { done <- err })
		ok(t, <-done)
	}
	put(auth.PutUser(auth.Account{Name: "ann"}, "secret", auth.MinHashCost, rand.Reader))
	put(auth.Permit("ann", "/", auth.Permission{Read: "^(one|two)$"}))
	h := houseOver(t, b, amqp.Options{Gate: g})
	guest := h.channel()
	conn, err := amqp091.Dial("amqp://ann:secret@" + h.server.Addr().String() + "/")
	ok(t, err)
	defer conn.Close()
	gone := conn.NotifyClose(make(chan *amqp091.Error, 1))
	ch := open(t, conn)
	cancelled := ch.NotifyCancel(make(chan string, 2))
	got := map[string]<-chan amqp091.Delivery{}
	for _, q := range []string{"one", "two"} {
		declare(t, guest, q, nil)
		got[q], err = ch.Consume(q, q, false, false, false, false, nil)
		ok(t, err)
	}
	publish(t, guest, "", "one", "before")
	if d := receive(t, got["one"]); string(d.Body) != "before" {
		t.Fatalf("%s", d.Body)
	}
	put(auth.Permit("ann", "/", auth.Permission{Read: "^two$"}))
	if tag := receive(t, cancelled); tag != "one" {
		t.Errorf("%q is cancelled", tag)
	}
	publish(t, guest, "", "one", "after")
	publish(t, guest, "", "two", "still")
	if d := receive(t, got["two"]); string(d.Body) != "still" {
		t.Errorf("%s", d.Body)
	}
	if d, more := <-got["one"]; more {
		t.Errorf("it goes on receiving: %s", d.Body)
	}
	put(g.Snapshot().AlterUser("ann", func(a *auth.Account) { a.Disabled = true }))
	if e := receive(t, gone); e == nil || !strings.Contains(e.Reason, "user 'ann' is disabled") {
		t.Errorf("the connection of a disabled user: %v", e)
	}
	for _, o := range []map[string]any{{"password": "secret", "tags": ""}, {"password_hash": "", "tags": ""}} {
		for _, imported := range []bool{false, true} {
			u, err := operations.DecodeUser("ann", o, auth.Algorithms[0])
			ok(t, err)
			u.RemovePassword = !imported && u.Password == ""
			put(u.Change(g.Snapshot()))
			if a, there := g.Account("ann"); !there || !a.Disabled {
				t.Errorf("who is put again as %v is enabled", o)
			}
		}
	}
}

// TestTopicPermissionsHoldForWhatIsNotPublished: dead letters, what was unroutable elsewhere, and
// what another exchange gives on come to a topic exchange with allowed keys only.
func TestTopicPermissionsHoldForWhatIsNotPublished(t *testing.T) {
	b := fronttest.New(fronttest.RealTime())
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost})
	ok(t, err)
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	ok(t, g.Await(ctx))
	put := func(c core.Change, err error) {
		t.Helper()
		ok(t, err)
		done := make(chan error, 1)
		b.Cluster().Put([]core.Change{c}, func(_ core.Revision, err error) { done <- err })
		ok(t, <-done)
	}
	put(auth.PutUser(auth.Account{Name: "ann"}, "secret", auth.MinHashCost, rand.Reader))
	put(auth.Permit("ann", "/", auth.Permission{Configure: ".*", Write: ".*", Read: ".*"}))
	h := houseOver(t, b, amqp.Options{Gate: g})
	guest := h.channel()
	for _, x := range []string{"news", "open"} {
		ok(t, guest.ExchangeDeclare(x, "topic", true, false, false, false, nil))
	}
	ok(t, guest.ExchangeDeclare("mine", "fanout", true, false, false, false, nil))
	put(auth.PermitTopic(auth.Topic{User: "ann", Tenant: "/", Exchange: "news", Write: "^ann[.]", Read: ".*"}))
	put(auth.PermitTopic(auth.Topic{User: "ann", Tenant: "/", Exchange: "open", Write: ".*", Read: ".*"}))
	put(auth.PermitTopic(auth.Topic{User: "ann", Tenant: "/", Exchange: "later", Write: "^ann[.]", Read: ".*"}))
	queue := func(args table) func(*amqp091.Channel) error {
		return func(ch *amqp091.Channel) error {
			_, err := ch.QueueDeclare("", false, false, true, false, args)
			return err
		}
	}
	for name, c := range map[string]struct {
		try  func(*amqp091.Channel) error
		want string
	}{
		"dead letters with an allowed key": {queue(table{"x-dead-letter-exchange": "news", "x-dead-letter-routing-key": "ann.x"}), ""},
		"dead letters with another key": {queue(table{"x-dead-letter-exchange": "news", "x-dead-letter-routing-key": "bob.x"}),
			"write access to topic 'bob.x' in exchange 'news' in vhost '/' refused for user 'ann'"},
		"dead letters with their own keys": {queue(table{"x-dead-letter-exchange": "news"}),
			"write access to all topics in exchange 'news' in vhost '/' refused for user 'ann'"},
		"dead letters to an exchange that comes later": {queue(table{"x-dead-letter-exchange": "later"}),
			"write access to all topics in exchange 'later' in vhost '/' refused for user 'ann'"},
		"dead letters where every key is allowed":   {queue(table{"x-dead-letter-exchange": "open"}), ""},
		"dead letters to an exchange of other kind": {queue(table{"x-dead-letter-exchange": "mine"}), ""},
		"an alternate exchange": {func(ch *amqp091.Channel) error {
			return ch.ExchangeDeclare("x", "direct", false, true, false, false, table{"alternate-exchange": "news"})
		}, "write access to all topics in exchange 'news' in vhost '/' refused for user 'ann'"},
		"a binding": {func(ch *amqp091.Channel) error { return ch.ExchangeBind("news", "", "mine", false, nil) },
			"write access to all topics in exchange 'news' in vhost '/' refused for user 'ann'"},
	} {
		conn, err := amqp091.Dial("amqp://ann:secret@" + h.server.Addr().String() + "/")
		ok(t, err)
		err = c.try(open(t, conn))
		var e *amqp091.Error
		if (err == nil) != (c.want == "") || err != nil && (!errors.As(err, &e) || e.Code != 403 || !strings.HasSuffix(e.Reason, c.want)) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
		_ = conn.Close()
	}
}
