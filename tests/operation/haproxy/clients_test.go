//go:build full

package haproxy

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	v2 "trine/internal/protocol/rocketmq/proxy/v2"
)

// login logs in on a connection as a user whose password equals its name, and leaves the connection open.
type login func(ctx context.Context, c net.Conn, user string) error

func amqp091Login(_ context.Context, c net.Conn, user string) error {
	_, err := amqp.Open(c, amqp.Config{SASL: []amqp.Authentication{&amqp.PlainAuth{Username: user, Password: user}}, Vhost: "/"})
	return err
}

func amqp10Login(ctx context.Context, c net.Conn, user string) error {
	_, err := amqp10.NewConn(ctx, c, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(user, user)})
	return err
}

func short(s string) string { return string(binary.BigEndian.AppendUint16(nil, uint16(len(s)))) + s }
func long(s string) string  { return string(binary.BigEndian.AppendUint32(nil, uint32(len(s)))) + s }

// call sends a request and returns the next frame that begins with its size.
func call(c net.Conn, request string) ([]byte, error) {
	if _, err := io.WriteString(c, request); err != nil {
		return nil, err
	}
	var size uint32
	if err := binary.Read(c, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	b := make([]byte, min(size, 1<<20))
	_, err := io.ReadFull(c, b)
	return b, err
}

func streamLogin(_ context.Context, c net.Conn, user string) error {
	const versionAndID = "\x00\x01\x00\x00\x00\x01"
	for _, request := range []string{
		long("\x00\x11" + versionAndID + long("")), // PeerProperties
		long("\x00\x12" + versionAndID),            // SaslHandshake
		long("\x00\x13" + versionAndID + short("PLAIN") + long("\x00"+user+"\x00"+user)),
		"", // the server sends Tune
		long("\x00\x14\x00\x01\x00\x10\x00\x00\x00\x00\x00\x00") + long("\x00\x15"+versionAndID+short("/")), // Tune and Open
	} {
		if b, err := call(c, request); err != nil || request != "" && b[9] != 1 {
			return fmt.Errorf("response %q, error %v", b, err)
		}
	}
	return nil
}

// expect sends a request and checks the beginning of the response.
func expect(c io.ReadWriter, request, response string) error {
	if _, err := io.WriteString(c, request); err != nil {
		return err
	}
	b := make([]byte, len(response))
	if _, err := io.ReadFull(c, b); err != nil || string(b) != response {
		return fmt.Errorf("response %q, error %v", b, err)
	}
	return nil
}

// mqttLogin sends no credentials for guest, which is the user of anonymous clients.
func mqttLogin(_ context.Context, c net.Conn, user string) error {
	flags, credentials := "\xc2", short(user)+short(user)
	if user == "guest" {
		flags, credentials = "\x02", ""
	}
	body := short("MQTT") + "\x04" + flags + "\x00\x00" + short(c.LocalAddr().String()) + credentials
	return expect(c, "\x10"+string([]byte{byte(len(body))})+body, "\x20\x02\x00\x00")
}

func stompLogin(_ context.Context, c net.Conn, user string) error {
	return expect(c, "CONNECT\naccept-version:1.2\nhost:/\nlogin:"+user+"\npasscode:"+user+"\n\n\x00", "CONNECTED")
}

type webSocket struct {
	net.Conn
	unread []byte
}

func (w *webSocket) Write(b []byte) (int, error) { return len(b), wsutil.WriteClientBinary(w.Conn, b) }

func (w *webSocket) Read(b []byte) (n int, err error) {
	if len(w.unread) == 0 {
		w.unread, _, err = wsutil.ReadServerData(w.Conn)
	}
	n = copy(b, w.unread)
	w.unread = w.unread[n:]
	return n, err
}

// overWebSocket connects as a page from another site, which is refused to local clients.
func overWebSocket(subprotocol string, inner login) login {
	return func(ctx context.Context, c net.Conn, user string) error {
		d := ws.Dialer{Protocols: []string{subprotocol}, Header: ws.HandshakeHeaderString("Origin: https://app.example\r\n")}
		if _, _, err := d.Upgrade(c, &url.URL{Host: "localhost", Path: "/ws"}); err != nil {
			return err
		}
		return inner(ctx, &webSocket{Conn: c}, user)
	}
}

// kafkaCall sends a request whose version is not flexible.
func kafkaCall(c net.Conn, request kmsg.Request) (kmsg.Response, error) {
	b, err := call(c, string(kmsg.NewRequestFormatter().AppendRequest(nil, request, 1)))
	if err != nil {
		return nil, err
	}
	response := request.ResponseKind()
	return response, response.ReadFrom(b[4:])
}

func kafkaLogin(_ context.Context, c net.Conn, user string) error {
	if _, err := kafkaCall(c, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}); err != nil {
		return err
	}
	r, err := kafkaCall(c, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + user + "\x00" + user)})
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(r.(*kmsg.SASLAuthenticateResponse).ErrorCode)
}

func remotingRequest(code int) string {
	return long(long(fmt.Sprintf(`{"code":%d,"language":"GO","version":475,"opaque":1,"flag":0}`, code)))
}

// remotingCall sends an unsigned request, so only the client's address decides.
func remotingCall(code int) login {
	return func(_ context.Context, c net.Conn, _ string) error {
		b, err := call(c, remotingRequest(code))
		if err == nil && !strings.Contains(string(b), `"code":0,`) {
			err = fmt.Errorf("response %q", b)
		}
		return err
	}
}

// grpcCall is like remotingCall.
func grpcCall(ctx context.Context, c net.Conn, _ string) error {
	unused := make(chan net.Conn, 1)
	unused <- c
	cc, err := grpc.NewClient("passthrough:///node", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
			select {
			case c := <-unused:
				return c, nil
			default:
				return nil, net.ErrClosed
			}
		}))
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { cc.Close() })
	r, err := v2.NewMessagingServiceClient(cc).Heartbeat(metadata.AppendToOutgoingContext(ctx, "x-mq-client-id", c.LocalAddr().String()),
		&v2.HeartbeatRequest{ClientType: v2.ClientType_PRODUCER})
	if err == nil && r.GetStatus().GetCode() != v2.Code_UNRECOGNIZED_CLIENT_TYPE { // accepted, but it has sent no settings
		err = errors.New(r.GetStatus().String())
	}
	return err
}

func httpGet(path string) login {
	return func(_ context.Context, c net.Conn, user string) error {
		request := &http.Request{URL: &url.URL{Host: "localhost", Path: path}, Header: http.Header{}}
		request.SetBasicAuth(user, user)
		if err := request.Write(c); err != nil {
			return err
		}
		response, err := http.ReadResponse(bufio.NewReader(c), request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if body, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", response.Status, body)
		}
		return nil
	}
}
