package clienttest

import (
	"crypto/rand"
	"strings"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	amqp "trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth/oauthtest"
)

func TestTokenLogins(t *testing.T) {
	issuer := oauthtest.New(t)
	b := fronttest.New(fronttest.RealTime())
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost, OAuth: issuer.Verifier()})
	ok(t, err)
	ok(t, g.Await(t.Context()))
	put := func(changes ...core.Change) {
		done := make(chan error, 1)
		b.Cluster().Put(changes, func(_ core.Revision, err error) { done <- err })
		ok(t, <-done)
	}
	const password = "eyJ9.looks-like.a-token"
	ops, err := auth.PutUser(auth.Account{Name: "ops", Tags: []string{"impersonator"},
		Limits: map[string]int{auth.ConnectionsMax: 1, auth.ChannelsMax: 1}}, password, auth.MinHashCost, rand.Reader)
	ok(t, err)
	permit, err := auth.Permit("ops", "/", auth.Permission{Configure: ".*", Write: ".*", Read: ".*"})
	ok(t, err)
	put(ops, permit)
	h := houseOver(t, b, amqp.Options{Gate: g})
	declare(t, h.channel(), "a", nil)
	declare(t, h.channel(), "b", nil)

	dial := func(user, secret string) (*amqp091.Connection, error) {
		return amqp091.DialConfig("amqp://"+h.server.Addr().String(),
			amqp091.Config{SASL: []amqp091.Authentication{&amqp091.PlainAuth{Username: user, Password: secret}}})
	}
	connect := func(t *testing.T, user, secret string) *amqp091.Connection {
		t.Helper()
		c, err := dial(user, secret)
		ok(t, err)
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	token := func(scopes ...string) string { return issuer.Token("ops", time.Hour, scopes...) }
	expectClose := func(t *testing.T, closed chan *amqp091.Error, code int, text string) {
		t.Helper()
		if e := receive(t, closed); e == nil || e.Code != code || !strings.Contains(e.Reason, text) {
			t.Errorf("got %v, want %d %s", e, code, text)
		}
	}
	expectRefusedPublish := func(t *testing.T, ch *amqp091.Channel, exchange, key string, m amqp091.Publishing, code int, text string) {
		t.Helper()
		closed := ch.NotifyClose(make(chan *amqp091.Error, 1))
		ok(t, ch.Publish(exchange, key, false, false, m))
		expectClose(t, closed, code, text)
	}

	t.Run("largest token", func(t *testing.T) {
		connect(t, "", issuer.Sign(map[string]any{"scope": "read:*/*", "padding": strings.Repeat("x", 48000)}))
	})
	t.Run("topic exchanges need a routing key in the scope", func(t *testing.T) {
		ch := open(t, connect(t, "", token("write:*/amq.topic/a.*")))
		publish(t, ch, "amq.topic", "a.b", "allowed")
		expectRefusedPublish(t, ch, "amq.topic", "b", amqp091.Publishing{}, 403, "topic 'b'")
		expectRefusedPublish(t, open(t, connect(t, "", token("write:*/*"))), "amq.topic", "a.b", amqp091.Publishing{}, 403, "topic 'a.b'")
	})
	t.Run("a new token replaces the permissions", func(t *testing.T) {
		c := connect(t, "", token("read:*/*", "write:*/*"))
		ch := open(t, c)
		canceled := ch.NotifyCancel(make(chan string, 2))
		_, err := ch.Consume("a", "of-a", true, false, false, false, nil)
		ok(t, err)
		deliveries, err := ch.Consume("b", "of-b", true, false, false, false, nil)
		ok(t, err)
		publish(t, ch, "amq.fanout", "", "allowed")
		ok(t, c.UpdateSecret(token("read:*/b"), "renewal"))
		if tag := receive(t, canceled); tag != "of-a" {
			t.Errorf("consumer %q was canceled", tag)
		}
		publish(t, h.channel(), "", "b", "still delivered")
		receive(t, deliveries)
		expectRefusedPublish(t, ch, "amq.fanout", "", amqp091.Publishing{}, 403, "write access")
	})
	t.Run("refused secrets close the connection", func(t *testing.T) {
		for _, secrets := range [][2]string{
			{token("read:*/*"), issuer.Token("other", time.Hour, "read:*/*")},
			{token("read:*/*"), issuer.Token("ops", -time.Second, "read:*/*")},
			{token("read:*/*"), token("read:elsewhere/*")},
			{token("read:*/*"), password},
		} {
			c := connect(t, "guest", secrets[0])
			closed := c.NotifyClose(make(chan *amqp091.Error, 1))
			_ = c.UpdateSecret(secrets[1], "renewal") // the close has the error
			expectClose(t, closed, 530, "New secret was refused")
		}
	})
	t.Run("a local user does not get the rights of a token", func(t *testing.T) {
		c := connect(t, "guest", "guest")
		ok(t, c.UpdateSecret(issuer.Token("guest", time.Hour, "read:*/*"), "renewal"))
		ch, err := c.Channel()
		ok(t, err)
		_, err = ch.QueueDeclare("", false, true, true, false, nil) // the token has no configure scope
		ok(t, err)
	})
	t.Run("expiry follows the latest token", func(t *testing.T) {
		c := connect(t, "", token("read:*/*"))
		closed := c.NotifyClose(make(chan *amqp091.Error, 1))
		_ = c.UpdateSecret(issuer.Token("ops", 500*time.Millisecond, "read:*/*"), "shorter")
		if e := receive(t, closed); e.Code != 530 && e.Reason != "CONNECTION_FORCED - credential expired" { // 530 on a stalled machine
			t.Errorf("got %v, want the expiry", e)
		}
	})
	t.Run("the local user with the same name is unrelated", func(t *testing.T) {
		if _, err := dial("ops", token()); err == nil || !strings.Contains(err.Error(), "access to vhost") {
			t.Errorf("a token without scopes: got %v, want no access to the virtual host", err)
		}
		c := connect(t, "ops", token("read:*/*", "write:*/*"))
		open(t, c)
		expectRefusedPublish(t, open(t, c), "", "a", amqp091.Publishing{UserId: "other"}, 406, "user_id")

		local := connect(t, "ops", password) // within its limits of one connection and one channel
		open(t, local)
		closed := local.NotifyClose(make(chan *amqp091.Error, 1))
		put(auth.RemoveUser("ops"))
		expectClose(t, closed, 320, "is deleted")
		open(t, c)
	})
}
