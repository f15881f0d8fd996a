package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/internal/core"
	"trine/internal/drill/mqttclient"
	"trine/internal/launch"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

// purgedQueue has purged messages that browsing must not show.
var purgedQueue = feature{"purged-queue", forVersions(core.SafeDefaultsVersion, 0, func(c *cluster) error {
	return c.with(func(ch *amqp.Channel) error {
		err := errors.Join(queue(ch, "purged", nil), publish(ch, "", "purged", texts([]string{"secret"})...))
		if err == nil {
			_, err = ch.QueuePurge("purged", false)
		}
		return errors.Join(err, publish(ch, "", "purged", texts([]string{"later"})...))
	})
}), func(c *cluster) error {
	return within(30*time.Second, func() error {
		got, err := c.api("GET", "trine/v1/messages?protocol=amqp&name=purged&from=first&settled=1", nil)
		if err == nil && (strings.Contains(string(got), "secret") || !strings.Contains(string(got), "later")) {
			err = fmt.Errorf("browsing the purged queue returns %s", got)
		}
		return err
	})
}}

// removedSubscription is an MQTT session whose queue has messages for a subscription that its client has removed.
var removedSubscription = feature{"mqtt-removed-subscription", forVersions(core.SafeDefaultsVersion, 0, fillRemovedSubscription),
	func(c *cluster) error {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		return c.receivesMQTT(ctx, "unsubscribed", "", []string{"removed sent 1", "removed queued 1"})
	}}

func fillRemovedSubscription(c *cluster) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	subscriber, publisher := mqttSession("unsubscribed"), &mqttclient.Session{ID: "remover"}
	conn, err := c.connectMQTT(ctx, subscriber)
	if err != nil {
		return err
	}
	err = conn.Subscribe(ctx, "removed", 1)
	if conn.Disconnect(); err != nil {
		return err
	}
	if conn, err = c.connectMQTT(ctx, publisher); err != nil {
		return err
	}
	defer conn.Disconnect()
	for _, payload := range []string{"sent", "queued"} {
		if err := publisher.PublishAndWait(ctx, mqttclient.Message{Topic: "removed", Payload: []byte(payload), QoS: 1}); err != nil {
			return err
		}
	}
	return c.unsubscribeWithoutAcknowledging(subscriber.ID, "removed")
}

// unsubscribeWithoutAcknowledging resumes a session with room for one message, and returns after UNSUBACK.
func (c *cluster) unsubscribeWithoutAcknowledging(clientID, filter string) error {
	socket, err := net.Dial("tcp", launch.Address(c.host(c.n), "mqtt"))
	if err != nil {
		return err
	}
	defer socket.Close()
	connect := &wire.Connect{Version: wire.V5, ClientID: clientID}
	connect.Properties.SessionExpiry, connect.Properties.ReceiveMaximum = wire.Some[uint32](1<<32-1), wire.Some[uint16](1)
	unsubscribe := &wire.Unsubscribe{PacketID: 1, Filters: []string{filter}}
	err = socket.SetDeadline(time.Now().Add(time.Minute))
	if err == nil {
		_, err = socket.Write(unsubscribe.Append(wire.V5, connect.Append(nil)))
	}
	for header := make([]byte, 2); err == nil && wire.Type(header[0]>>4) != wire.TypeUnsuback; {
		if _, err = io.ReadFull(socket, header); err == nil {
			_, err = io.CopyN(io.Discard, socket, int64(header[1])) // all packets are shorter than 128 bytes
		}
	}
	return err
}
