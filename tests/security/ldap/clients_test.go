//go:build full

package ldap

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/eclipse/paho.mqtt.golang/packets"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"trine/tests/support/nodes"
)

// protocols have a function that logs in, and a part of its error for a wrong password and for an unavailable directory.
var protocols = map[string]struct {
	login                func(host, user, password string) error
	refused, unavailable string
}{
	"AMQP 0-9-1": {amqpLogin, "(403)", "(320)"},
	"AMQP 1.0":   {amqp10Login, "code 0x1", "EOF"},
	"stream":     {streamLogin, "code 8", "code 9"},
	"MQTT":       {mqttLogin, "code 4", "code 3"},
	"STOMP":      {stompLogin, "Access refused", "retry later"},
	"Kafka":      {kafkaLogin, "SASL_AUTHENTICATION_FAILED", "EOF"},
	"HTTP":       {httpLogin, "401", "503"},
	"Trine API":  {trineAPILogin, "401", "503"},
}

func amqpDial(host, vhost, user, password string) (*amqp.Connection, error) {
	return amqp.DialConfig("amqp://"+host, amqp.Config{Vhost: vhost, SASL: []amqp.Authentication{&amqp.PlainAuth{Username: user, Password: password}}})
}

func amqpLogin(host, user, password string) error {
	c, err := amqpDial(host, "/", user, password)
	if err != nil {
		return err
	}
	return c.Close()
}

func amqp10Login(host, user, password string) error {
	c, err := amqp10.Dial(context.Background(), "amqp://"+host, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(user, password)})
	if err != nil {
		return err
	}
	return c.Close()
}

// converse runs talk on a new connection, with a deadline.
func converse(address string, talk func(net.Conn) error) error {
	c, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	return talk(c)
}

func streamLogin(host, user, password string) error {
	const peerProperties, saslHandshake, saslAuthenticate, ok = 17, 18, 19, 1
	response := "\x00" + user + "\x00" + password
	authenticate := append(binary.BigEndian.AppendUint32([]byte("\x00\x05PLAIN"), uint32(len(response))), response...)
	return converse(host+":5552", func(c net.Conn) error {
		for i, body := range [][]byte{{0, 0, 0, 0}, nil, authenticate} {
			key := []byte{peerProperties, saslHandshake, saslAuthenticate}[i]
			frame := append(binary.BigEndian.AppendUint32(nil, uint32(8+len(body))), 0, key, 0, 1, 0, 0, 0, key)
			if _, err := c.Write(append(frame, body...)); err != nil {
				return err
			}
			var size uint32
			if err := binary.Read(c, binary.BigEndian, &size); err != nil {
				return err
			}
			reply := make([]byte, size)
			if _, err := io.ReadFull(c, reply); err != nil {
				return err
			}
			if code := binary.BigEndian.Uint16(reply[8:]); code != ok {
				return fmt.Errorf("code %d", code)
			}
		}
		return nil
	})
}

func mqttLogin(host, user, password string) error {
	return converse(host+":1883", func(c net.Conn) error {
		p := packets.NewControlPacket(packets.Connect).(*packets.ConnectPacket)
		p.ProtocolName, p.ProtocolVersion, p.CleanSession = "MQTT", 4, true
		p.UsernameFlag, p.Username, p.PasswordFlag, p.Password = true, user, true, []byte(password)
		if err := p.Write(c); err != nil {
			return err
		}
		reply, err := packets.ReadPacket(c)
		if ack, ok := reply.(*packets.ConnackPacket); ok && ack.ReturnCode != packets.Accepted {
			return fmt.Errorf("code %d", ack.ReturnCode)
		}
		return err
	})
}

func stompLogin(host, user, password string) error {
	return converse(host+":61613", func(c net.Conn) error {
		fmt.Fprintf(c, "CONNECT\naccept-version:1.2\nhost:/\nlogin:%s\npasscode:%s\n\n\x00", user, password)
		reply, err := bufio.NewReader(c).ReadString(0)
		if err == nil && !strings.HasPrefix(reply, "CONNECTED") {
			return fmt.Errorf("%q", reply)
		}
		return err
	})
}

func kafkaClient(host, user, password string, more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(more, kgo.SeedBrokers(host+":9092"), kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()))...)
}

func kafkaLogin(host, user, password string) error {
	c, err := kafkaClient(host, user, password, kgo.RequestRetries(0))
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Ping(context.Background())
}

func httpLogin(host, user, password string) error {
	return nodes.API(host, "GET", user+":"+password, "overview", nil, nil)
}

func trineAPILogin(host, user, password string) error {
	return nodes.API(host, "GET", user+":"+password, "trine/v1/clients", nil, nil)
}
