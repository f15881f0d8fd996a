//go:build full

package workloads

import (
	"context"
	"fmt"
	"net"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
)

// mqttDriver publishes each message to its own topic. The consumers have persistent sessions, unless the messages are
// retained.
type mqttDriver struct{ *flow }

func (d mqttDriver) login(ctx context.Context, conn net.Conn, id string, persistent bool, config paho.ClientConfig) (*paho.Client, error) {
	config.Conn, config.PacketTimeout = packets.NewThreadSafeConn(conn), stepMax
	client := paho.NewClient(config)
	properties := &paho.ConnectProperties{ReceiveMaximum: new(uint16(d.prefetch)), RequestProblemInfo: true}
	if persistent {
		properties.SessionExpiryInterval = new(uint32(7 * 24 * 3600))
	}
	_, err := client.Connect(ctx, &paho.Connect{ClientID: id, CleanStart: !persistent, Properties: properties,
		UsernameFlag: true, Username: "guest", PasswordFlag: true, Password: []byte("guest")})
	return client, err
}

func (d mqttDriver) subscribe(ctx context.Context, client *paho.Client) error {
	_, err := client.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: d.name + "/#", QoS: 1}}})
	return err
}

func (d mqttDriver) create(ctx context.Context) error {
	if d.feature == retained {
		return nil
	}
	return sendConcurrently(sequence(d.consumers), func(_, consumer int) error {
		conn, err := dial(ctx, d.consumerAddress(consumer, "mqtt"))
		if err != nil {
			return err
		}
		defer conn.Close()
		client, err := d.login(ctx, conn, d.consumerName(consumer), true, paho.ClientConfig{})
		if err != nil {
			return err
		}
		return d.subscribe(ctx, client)
	})
}

func (d mqttDriver) connect(ctx context.Context, publisher int) (sender, error) {
	return d.newSender(ctx, fmt.Sprint(d.name, "-publisher-", publisher), d.body)
}

func (d mqttDriver) newSender(ctx context.Context, clientID string, body func(id int) []byte) (sender, error) {
	conn, err := dial(ctx, d.run.servers.Address(1, "mqtt"))
	if err != nil {
		return nil, err
	}
	// Without this, a publish would wait for its timeout after the connection has closed.
	ctx, closed := context.WithCancelCause(ctx)
	client, err := d.login(ctx, conn, clientID, false, cancelOnClose(closed))
	qos := byte(1)
	if d.feature == exactlyOnce {
		qos = 2
	}
	return func(ids []int) error {
		return sendConcurrently(ids, func(_, id int) error {
			response, err := client.Publish(ctx, &paho.Publish{Topic: fmt.Sprint(d.name, "/", id), QoS: qos, Retain: d.feature == retained, Payload: body(id)})
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if err == nil && response.ReasonCode >= packets.PubackUnspecifiedError {
				return fmt.Errorf("refused with reason code %#x", response.ReasonCode)
			}
			return err
		})
	}, err
}

func cancelOnClose(cancel context.CancelCauseFunc) paho.ClientConfig {
	return paho.ClientConfig{OnClientError: cancel,
		OnServerDisconnect: func(d *paho.Disconnect) { cancel(fmt.Errorf("disconnected with reason code %#x", d.ReasonCode)) }}
}

func (d mqttDriver) consume(ctx context.Context, consumer int) error {
	conn, err := d.dialConsumer(ctx, consumer, d.consumerAddress(consumer, "mqtt"))
	if err != nil {
		return err
	}
	ctx, closed := context.WithCancelCause(ctx)
	config := cancelOnClose(closed)
	config.OnPublishReceived = append(config.OnPublishReceived, func(p paho.PublishReceived) (bool, error) {
		if len(p.Packet.Payload) > 0 { // release sends empty messages
			d.receive(consumer, p.Packet.Payload)
		}
		return true, nil
	})
	client, err := d.login(ctx, conn, d.consumerName(consumer), d.feature != retained, config)
	if err == nil && d.feature == retained {
		err = d.subscribe(ctx, client)
	}
	if err != nil {
		return err
	}
	<-ctx.Done()
	return context.Cause(ctx)
}

func (d mqttDriver) release(ctx context.Context) error {
	if d.feature != retained {
		return nil
	}
	send, err := d.newSender(ctx, d.name, func(int) []byte { return nil })
	if err != nil {
		return err
	}
	return send(sequence(d.messages))
}
