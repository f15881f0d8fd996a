//go:build full

package main

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/rocketclient"
	"trine/internal/server"
	"trine/internal/server/certtest"
)

// floodPort is a port of the node, and the requests that unauthenticated clients send to it.
type floodPort struct {
	port     string
	tls      string // "": plain; else the protocol that the client offers
	requests map[string][]byte
}

// anyProtocol is a floodPort.tls that offers no protocol.
const anyProtocol = " "

// The kinds of requests in floodPort.requests.
const (
	largest   = "largest"   // as long as the protocol allows, or longer
	elements  = "elements"  // made of as many short fields or headers as fit
	pipelined = "pipelined" // many small ones whose answers are never read
)

func http2Frame(kind, flags byte, stream int, payload []byte) []byte {
	return join(number(uint32(len(payload))<<8|uint32(kind), flags), number(uint32(stream)), payload)
}

// http2Requests returns a connection's bytes for concurrent POST requests that each send a body and never end.
func http2Requests(streams int, path, contentType string, padding int, body []byte) []byte {
	var headers []byte
	pairs := []string{":method", "POST", ":scheme", "http", ":authority", "x", ":path", path,
		"content-type", contentType, "x-mq-client-id", "c"}
	for i := range padding {
		pairs = append(pairs, "h"+strconv.Itoa(i), "")
	}
	for i, s := range pairs {
		if i%2 == 0 {
			headers = append(headers, 0) // a literal that is not indexed
		}
		headers = append(append(headers, byte(len(s))), s...)
	}
	b := join([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), http2Frame(4, 0, 0, nil))
	for stream := 1; stream < 2*streams; stream += 2 {
		b = append(b, http2Frame(1, 4, stream, headers)...)
		for rest := bytes.NewBuffer(body); rest.Len() > 0; {
			b = append(b, http2Frame(0, 0, stream, rest.Next(16<<10))...)
		}
	}
	return b
}

func floodPorts() []floodPort {
	const send, form = "/apache.rocketmq.v2.MessagingService/SendMessage", "application/x-www-form-urlencoded"
	zeros := make([]byte, 16<<20-1000)
	amqpHeader := []byte("AMQP\x00\x00\x09\x01")
	amqp := map[string][]byte{
		largest: join(amqpHeader, []byte{1, 0, 0}, number(uint32(len(zeros))), zeros),
		elements: join(amqpHeader, []byte{1, 0, 0}, number(8026, 0, 10, 0, 11), number(8000), bytes.Repeat([]byte{0, 'V'}, 4000),
			[]byte("\x05PLAIN\x00\x00\x00\x04\x00a\x00b\x03en_\xce")),
		pipelined: join(amqpHeader, bytes.Repeat([]byte{8, 0, 0, 0, 0, 0, 0, 0xce}, 1<<15))}
	stream := map[string][]byte{
		largest:   join(number(1<<20), zeros),
		elements:  bytes.Repeat(join(number(8012, 0, 17, 0, 1), number(1), number(2000), zeros[:8000]), 100),
		pipelined: bytes.Repeat(join(number(8, 0, 18, 0, 1), number(1)), 1<<16)}
	kafka := map[string][]byte{
		largest:   join(number(64<<20), zeros),
		elements:  kafkaRequest(3, 1, number(32000, zeros[:64000]...)...),
		pipelined: bytes.Repeat(kafkaRequest(18, 0), 1<<16)}
	const signed = `{"code":310,"flag":0,"opaque":1,"extFields":{%s"AccessKey":"guest","Signature":"AAAA"}}`
	rocket := map[string][]byte{
		largest:   remoting(fmt.Sprintf(signed, ""), zeros...),
		elements:  remoting(fmt.Sprintf(signed, strings.Repeat("a:1,", 16000))),
		pipelined: bytes.Repeat(remoting(`{"code":105}`), 1<<16)}
	emptyMessages := join([]byte{0}, number(16_000_000), bytes.Repeat([]byte{0x0a, 0}, 8_000_000))
	rpc := map[string][]byte{
		largest:   http2Requests(1, send, "application/grpc", 0, emptyMessages),
		elements:  http2Requests(1024, send, "application/grpc", 400, nil),
		pipelined: http2Requests(256, send, "application/grpc", 0, emptyMessages[:60000])}
	var headers bytes.Buffer
	for i := int64(0); headers.Len() < 1_000_000; i++ {
		headers.WriteString(strconv.FormatInt(i, 36) + ":\n")
	}
	post := func(path string) string {
		return "POST " + path + " HTTP/1.1\r\nHost: x\r\nContent-Type: " + form + "\r\nContent-Length: 1000000000\r\n\r\n"
	}
	web := func(path string, headerBytes int) map[string][]byte {
		return map[string][]byte{
			largest:   join([]byte(post(path)), zeros),
			elements:  join([]byte("GET / HTTP/1.1\r\nHost: x\r\n"), headers.Bytes()[:headerBytes]),
			pipelined: bytes.Repeat([]byte("GET /metrics HTTP/1.1\r\nHost: x\r\n\r\nGET / HTTP/1.1\r\nHost: x\r\n\r\n"), 2)}
	}
	web2 := map[string][]byte{
		largest:   http2Requests(1, "/api/definitions", "application/json", 0, zeros),
		elements:  http2Requests(250, "/api/login", form, 400, []byte("a")),
		pipelined: http2Requests(250, "/api/login", form, 0, zeros[:8000])}
	hello := join([]byte{22, 3, 1, 0x40, 0, 1, 0, 0xff, 0xff}, zeros[:16380], // an unfinished ClientHello of 64 KiB
		bytes.Repeat(join([]byte{22, 3, 1, 0x40, 0}, zeros[:16384]), 2))
	nodes := map[string][]byte{largest: join([]byte("TRIN\xff\xff"), zeros), elements: hello, pipelined: hello}
	return []floodPort{{"5672", "", amqp}, {"5671", anyProtocol, amqp},
		{"5552", "", stream}, {"5551", anyProtocol, stream}, {"9092", "", kafka}, {"9093", anyProtocol, kafka},
		{"9876", "", rocket}, {"9876", anyProtocol, rocket}, {"10911", "", rocket}, {"10911", anyProtocol, rocket},
		{"10909", "", rocket}, {"10909", anyProtocol, rocket}, {"8081", "", rpc}, {"8081", "h2", rpc},
		{"15672", "", web("/api/login", headers.Len())}, {"15671", "http/1.1", web("/api/definitions", server.APIHeaderBytes)},
		{"15671", "h2", web2}, {"15692", "", web("/metrics", server.MetricsHeaderBytes)}, {"9308", "", web("/", headers.Len())},
		{"5557", "", web("/", server.MetricsHeaderBytes)}, {"7400", "", nodes}}
}

// floodClients is the number of clients per port. All together must stay below the 1,024 logins that the node admits at once.
const floodClients = 40

// flood has clients send one kind of request to each port, and returns when all are connected. They read nothing.
func flood(t *testing.T, host string, roots *x509.CertPool, ports []floodPort, kind string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var connected, ended sync.WaitGroup
	for _, port := range ports {
		for range floodClients {
			c, err := net.Dial("tcp", net.JoinHostPort(host, port.port))
			if err != nil {
				t.Fatal(err)
			}
			context.AfterFunc(ctx, func() { c.Close() })
			c.(*net.TCPConn).SetReadBuffer(4 << 10) // so that answers stay in the node
			c.(*net.TCPConn).SetWriteBuffer(64 << 10)
			connected.Add(1)
			ended.Go(func() {
				w := io.Writer(c)
				if port.tls != "" {
					secure := tls.Client(c, &tls.Config{RootCAs: roots, ServerName: host, NextProtos: strings.Fields(port.tls),
						CurvePreferences: []tls.CurveID{tls.X25519}})
					if err := secure.Handshake(); err != nil {
						t.Errorf("TLS on port %s: %v", port.port, err)
					}
					w = secure
				}
				connected.Done()
				w.Write(port.requests[kind]) // the node may close the connection at any point
			})
		}
	}
	connected.Wait()
	return func() { cancel(); ended.Wait() }
}

func TestUnauthenticatedClientsOnEveryPortStayWithinTheMemoryLimit(t *testing.T) {
	const host, limit = "127.0.63.1", 256 << 20
	servers := certtest.NewAuthority(t, "servers")
	cert, key := servers.Sign(2, pkix.Name{CommonName: "node"})
	roots := x509.NewCertPool()
	roots.AddCert(servers.Cert)
	p := startOn(t, host, "--memory-max", "256MiB", "--anonymous-from", "none", "--tls-cert", cert, "--tls-key", key,
		"--amqps", host+":5671", "--kafka-tls", host+":9093", "--https", host+":15671", "--metrics", host+":15692",
		"--metrics-kafka", host+":9308", "--metrics-rocketmq", host+":5557", "--rocketmq-grpc", host+":8081")
	p.at["grpc"] = host + ":8081"
	ports := floodPorts()
	for _, kind := range []string{largest, elements, pipelined} {
		stop := flood(t, host, roots, ports, kind)
		for end := time.Now().Add(2 * time.Second); time.Now().Before(end) && !t.Failed(); time.Sleep(200 * time.Millisecond) {
			p.servesGuest(t)
		}
		peak := p.peakBytes(t)
		stop()
		t.Logf("peak memory after %q from %d clients: %d MiB", kind, floodClients*len(ports), peak>>20)
		if peak > limit {
			t.Fatalf("the node exceeded its limit of %d MiB", limit>>20)
		}
	}
}

// servesGuest logs in with every protocol, on new connections, and publishes a message.
func (p *prey) servesGuest(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), scriptMax)
	defer cancel()
	body := make([]byte, 200<<10)
	k, err := kgo.NewClient(kgo.SeedBrokers(p.at["kafka"]), kgo.AllowAutoTopicCreation(), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.SASL(plain.Auth{User: "guest", Pass: "guest"}.AsMechanism()))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if err := k.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: body}).FirstErr(); err != nil {
		t.Errorf("Kafka: %v", err)
	}
	var published confirmed
	if p.publish(t, ctx, "guest", body, &published); len(published.ids) != 2 {
		t.Errorf("AMQP: %d of 2 messages were confirmed", len(published.ids))
	}
	p.sendSigned(t, ctx, body)
	r, err := http.Get("http://guest:guest@" + p.at["http"] + "/api/whoami")
	if err != nil || r.StatusCode != http.StatusOK {
		t.Fatalf("HTTP: %v %v", r, err)
	}
	r.Body.Close()
}

// sendSigned sends a message with each of RocketMQ's two protocols.
func (p *prey) sendSigned(t *testing.T, ctx context.Context, body []byte) {
	t.Helper()
	sign := func(text string) []byte {
		h := hmac.New(sha1.New, []byte("guest"))
		h.Write([]byte(text))
		return h.Sum(nil)
	}
	fields, text := map[string]string{"AccessKey": "guest"}, "guest"
	for i, value := range []string{"group", "signed", "TBW102", "1", "0", "0", "1", "0"} {
		fields[string(rune('a'+i))], text = value, text+value
	}
	fields["Signature"] = base64.StdEncoding.EncodeToString(sign(text + "body"))
	if _, err := rocketclient.Call(ctx, p.at["broker"], rocketclient.SendMessageV2, fields, "body"); err != nil {
		t.Errorf("RocketMQ: %v", err)
	}
	cc, err := grpc.NewClient(p.at["grpc"], grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer cc.Close()
	const at = "20260101T000000Z"
	ctx = metadata.AppendToOutgoingContext(ctx, "x-mq-client-id", "guest", "x-mq-date-time", at, "authorization",
		fmt.Sprintf("MQv2-HMAC-SHA1 Credential=guest, Signature=%X", sign(at)))
	a, err := v2.NewMessagingServiceClient(cc).SendMessage(ctx, &v2.SendMessageRequest{Messages: []*v2.Message{{
		Topic: &v2.Resource{Name: "signed"}, Body: body,
		SystemProperties: &v2.SystemProperties{MessageId: "id", MessageType: v2.MessageType_NORMAL}}}})
	if a.GetStatus().GetCode() != v2.Code_OK {
		t.Errorf("gRPC: %v %v", a.GetStatus(), err)
	}
}
