package server

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	v2 "trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/rocketclient"
)

// person is a user who connects with every protocol that its kind of login supports.
type person struct {
	name, secret string
	backend      string // internal, http or oauth
}

// probe sends a request on an open connection. If the protocol has one that needs no permission, it sends that one.
type probe func() error

// blockClients open a connection, and return its probe. A nil probe means that the protocol does not support the login.
var blockClients = map[string]func(t *testing.T, host string, p person) (probe, error){
	"AMQP 0-9-1": func(t *testing.T, host string, p person) (probe, error) {
		c, err := amqp091.Dial("amqp://" + p.name + ":" + p.secret + "@" + host)
		if err != nil {
			return nil, err
		}
		t.Cleanup(func() { _ = c.Close() })
		return func() error { _, err := c.Channel(); return err }, nil
	},
	"AMQP 1.0": func(t *testing.T, host string, p person) (probe, error) {
		c, err := amqp10.Dial(t.Context(), "amqp://"+host, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(p.name, p.secret)})
		if err != nil {
			return nil, err
		}
		t.Cleanup(func() { _ = c.Close() })
		return func() error { _, err := c.NewSession(t.Context(), nil); return err }, nil
	},
	"stream": func(t *testing.T, host string, p person) (probe, error) {
		const id, none = "\x00\x01\x00\x00\x00\x01", "\x00\x00\x00\x00" // the version and the correlation ID
		return converse(t, host+":5552",
			sized("\x00\x11"+id+none)+sized("\x00\x13"+id+shortSized("PLAIN")+sized("\x00"+p.name+"\x00"+p.secret)), "\x00\x14\x00\x01",
			sized("\x00\x14\x00\x01"+none+none)+sized("\x00\x15"+id+shortSized("/")), "\x80\x15"+id+"\x00\x01",
			sized("\x00\x0f"+id+none), "\x80\x0f")
	},
	"STOMP": func(t *testing.T, host string, p person) (probe, error) {
		return converse(t, host+":61613", "CONNECT\nlogin:"+p.name+"\npasscode:"+p.secret+"\n\n\x00", "CONNECTED",
			"BEGIN\ntransaction:t\n\n\x00ABORT\ntransaction:t\nreceipt:r\n\n\x00", "RECEIPT")
	},
	"MQTT": func(t *testing.T, host string, p person) (probe, error) {
		return converse(t, host+":1883", mqttConnectWithWill(p.name+host, p), "\x20\x02\x00\x00", "\xc0\x00", "\xd0\x00")
	},
	"Kafka": func(t *testing.T, host string, p person) (probe, error) {
		mechanism, message := "PLAIN", "\x00"+p.name+"\x00"+p.secret
		if p.backend == "oauth" {
			mechanism, message = "OAUTHBEARER", "n,,\x01auth=Bearer "+p.secret+"\x01\x01"
		}
		return converse(t, host+":9092", kafkaFrames(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism},
			&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte(message)}), "\x00\x00\x00\x01\x00\x00\xff\xff\x00\x00\x00\x00",
			kafkaFrames(&kmsg.MetadataRequest{Version: 1, Topics: []kmsg.MetadataRequestTopic{}}), host)
	},
	"RocketMQ remoting": func(t *testing.T, host string, p person) (probe, error) {
		if p.backend != "internal" {
			return nil, nil
		}
		c, err := rocketclient.Dial(t.Context(), host+":10911", 1)
		if err != nil {
			return nil, err
		}
		t.Cleanup(c.Close)
		const getBrokerConfig = 26
		fields := rocketclient.Fields{"AccessKey": p.name, "Signature": base64.StdEncoding.EncodeToString(p.sign(p.name))}
		request := func() error {
			r, err := c.Callers[0].Call(getBrokerConfig, fields, nil)
			if err == nil && r.Code != 0 {
				err = fmt.Errorf("response code %d", r.Code)
			}
			return err
		}
		return request, request()
	},
	"RocketMQ gRPC": func(t *testing.T, host string, p person) (probe, error) {
		if p.backend != "internal" {
			return nil, nil
		}
		c, err := grpc.NewClient(host+":8081", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
		if err != nil {
			return nil, err
		}
		t.Cleanup(func() { _ = c.Close() })
		const now = "20260101T000000Z"
		signed := metadata.AppendToOutgoingContext(t.Context(), "x-mq-client-id", p.name, "x-mq-date-time", now,
			"authorization", "MQv2-HMAC-SHA1 Credential="+p.name+", Signature="+hex.EncodeToString(p.sign(now)))
		request := func() error { // this client reconnects by itself
			var r v2.HeartbeatResponse
			err := c.Invoke(signed, "/apache.rocketmq.v2.MessagingService/Heartbeat", &v2.HeartbeatRequest{ClientType: v2.ClientType_PRODUCER}, &r)
			if err == nil && r.Status.Code != v2.Code_UNRECOGNIZED_CLIENT_TYPE { // it has sent no settings
				err = errors.New(r.Status.String())
			}
			return err
		}
		return request, request()
	},
	"HTTP": func(t *testing.T, host string, p person) (probe, error) {
		get := "GET /api/whoami HTTP/1.1\r\nHost: localhost\r\n" + p.authorization() + "\r\n"
		return converseHTTP(t, host, get)
	},
	"console session": func(t *testing.T, host string, p person) (probe, error) {
		cookie, err := p.logIn(host)
		if err != nil {
			return nil, err
		}
		return converseHTTP(t, host, "GET /api/whoami HTTP/1.1\r\nHost: localhost\r\nCookie: "+cookie+"\r\n\r\n")
	},
}

func shortSized(s string) string { return sized(s)[2:] }

func (p person) sign(text string) []byte {
	h := hmac.New(sha1.New, []byte(p.secret))
	h.Write([]byte(text))
	return h.Sum(nil)
}

func (p person) authorization() string {
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(p.name+":"+p.secret)) + "\r\n"
}

// mqttConnectWithWill returns a CONNECT packet of version 3.1.1. The will has QoS 1, and the user's name as its payload.
func mqttConnectWithWill(clientID string, p person) string {
	body := "\x00\x04MQTT\x04\xce\x00\x00" + shortSized(clientID) + shortSized("will") + shortSized(p.name) + shortSized(p.name) + shortSized(p.secret)
	if len(body) < 128 {
		return "\x10" + string([]byte{byte(len(body))}) + body
	}
	return "\x10" + string([]byte{byte(len(body)) | 128, byte(len(body) >> 7)}) + body
}

// dialog is a connection on which a test sends bytes, and waits for others.
type dialog struct{ net.Conn }

func dial(t *testing.T, address string) (dialog, error) {
	c, err := net.Dial("tcp", address)
	if err == nil {
		t.Cleanup(func() { _ = c.Close() })
	}
	return dialog{c}, err
}

// ask sends a request, and reads until the response contains want or an HTTP error.
func (d dialog) ask(request, want string) error {
	_ = d.SetDeadline(time.Now().Add(auditWait)) // fails only if the connection is closed
	_, err := d.Write([]byte(request))
	var response string
	for b := make([]byte, 4096); err == nil; {
		var n int
		n, err = d.Read(b)
		switch response += string(b[:n]); {
		case strings.Contains(response, want):
			return nil
		case strings.Contains(response, "HTTP/1.1 4"), strings.Contains(response, "HTTP/1.1 5"), strings.Contains(response, "invalid_token"):
			err = errors.New("refused")
		}
	}
	return fmt.Errorf("%w after %q", err, response)
}

// converse takes pairs of a request and a part of its response. The last pair is also the probe.
func converse(t *testing.T, address string, pairs ...string) (probe, error) {
	d, err := dial(t, address)
	for i := 0; i < len(pairs) && err == nil; i += 2 {
		err = d.ask(pairs[i], pairs[i+1])
	}
	return func() error { return d.ask(pairs[len(pairs)-2], pairs[len(pairs)-1]) }, err
}

func converseHTTP(t *testing.T, host, request string) (probe, error) {
	return converse(t, host+":15672", request, `"tags"`)
}
