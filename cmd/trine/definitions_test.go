package main

import (
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

// TestANodeStartsWithDefinitions: what RabbitMQ exported is there once the node is ready.
func TestANodeStartsWithDefinitions(t *testing.T) {
	const file = "../../internal/protocol/rabbitmq/clienttest/testdata/definitions/rabbitmq-4.0.5.json"
	p := startOn(t, "127.0.65.1", "--definitions", file)
	conn, err := amqp091.Dial("amqp://ann:secret@" + p.at["amqp"] + "/")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if q, err := ch.QueueDeclarePassive("t.all", true, false, false, false, nil); err != nil || q.Messages != 0 {
		t.Errorf("%+v, %v", q, err)
	}
}
