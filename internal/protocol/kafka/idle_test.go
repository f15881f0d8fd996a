package kafka

import (
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/front/socket"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

func TestSilentConnectionTimesOutOnlyIfItNeedsALogin(t *testing.T) {
	connect := func(anonymousFrom string, loginTimeout time.Duration) net.Conn {
		gate, _ := authtest.Open(t, auth.Options{Anonymous: []netip.Prefix{netip.MustParsePrefix(anonymousFrom)}})
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server := socket.Serve(listener, socket.Options{Name: Name, Handshake: loginTimeout, Open: newPeer(t, Config{Gate: gate}).f.Open})
		conn, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		ctx := within(t)
		t.Cleanup(func() {
			_ = conn.Close()
			_ = server.Shutdown(ctx)
		})
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		return conn
	}
	anonymous, unauthenticated := connect("127.0.0.1/32", time.Millisecond), connect("127.0.0.2/32", 100*time.Millisecond)
	_, err := unauthenticated.Read(make([]byte, 1))
	if err != io.EOF {
		t.Errorf("client that needs a login: got %v, want EOF", err)
	}
	_, err = anonymous.Write(frame(kmsg.NewPtrApiVersionsRequest(), 0, 1))
	if err == nil {
		_, err = anonymous.Read(make([]byte, 1))
	}
	if err != nil {
		t.Errorf("anonymous client: %v", err)
	}
}
