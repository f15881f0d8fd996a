package clienttest

import (
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

func TestReplyConsumerSurvivesAChangeOfPermissions(t *testing.T) {
	h := gatedHouse(t)
	api, ch := h.api(t), h.channel()
	const replyQueue = "amq.rabbitmq.reply-to"
	replies, err := ch.Consume(replyQueue, "replies", true, false, false, false, nil)
	ok(t, err)
	declare(t, ch, "requests", nil)
	declare(t, ch, "revoked", nil)
	_, err = ch.Consume("revoked", "revoked", true, false, false, false, nil)
	ok(t, err)
	canceled := ch.NotifyCancel(make(chan string, 2))
	ask(t, api, "PUT", "permissions/%2F/guest", "application/json", []byte(`{"configure":".*","write":".*","read":"^requests$"}`))
	if tag := receive(t, canceled); tag != "revoked" {
		t.Fatalf("consumer %q was canceled", tag)
	}
	requests, err := ch.Consume("requests", "", true, false, false, false, nil)
	ok(t, err)
	ok(t, ch.Publish("", "requests", false, false, amqp091.Publishing{ReplyTo: replyQueue}))
	publish(t, ch, "", receive(t, requests).ReplyTo, "reply")
	if got := receive(t, replies); string(got.Body) != "reply" {
		t.Errorf("got reply %q", got.Body)
	}
}
