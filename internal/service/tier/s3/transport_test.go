package s3

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// slowConn transfers at most a piece of data each second.
type slowConn struct {
	net.Conn
	piece int
}

func (c slowConn) Read(p []byte) (int, error) {
	time.Sleep(time.Second)
	return c.Conn.Read(p[:min(len(p), c.piece)])
}

// TestOnlyProgressKeepsARequestAlive uses a simulated clock.
func TestOnlyProgressKeepsARequestAlive(t *testing.T) {
	const size = 1 << 20
	t.Setenv("AWS_CA_BUNDLE", "")
	for _, c := range []struct {
		name             string
		upload, download int // bytes per second
		want             error
	}{{"slow link", 8 << 10, 8 << 10, nil}, {"trickling upload", 500, size, errStalled}, {"trickling download", size, 500, errStalled}} {
		synctest.Test(t, func(t *testing.T) {
			transport, _ := newTransport(10 * time.Second)
			client, server := net.Pipe()
			transport.base.Proxy = nil
			transport.base.DialContext = func(context.Context, string, string) (net.Conn, error) { return slowConn{client, c.download}, nil }
			go func() {
				defer server.Close()
				io.CopyN(struct{ io.Writer }{io.Discard}, slowConn{server, c.upload}, size) // all but the last bytes
				go io.Copy(io.Discard, server)
				io.WriteString(server, "HTTP/1.1 200 OK\r\nContent-Length: 1048576\r\n\r\n")
				server.Write(make([]byte, size))
			}()
			request, _ := http.NewRequest(http.MethodPut, "http://127.0.0.1/", bytes.NewReader(make([]byte, size)))
			began := time.Now()
			response, err := transport.RoundTrip(request)
			if err == nil {
				_, err = io.ReadAll(response.Body)
				response.Body.Close()
			}
			if took := time.Since(began); !errors.Is(err, c.want) || err == nil && took < 4*time.Minute {
				t.Errorf("%s: got %v after %v, want %v", c.name, err, took, c.want)
			}
			client.Close()
			time.Sleep(time.Minute) // for the goroutines that sleep in Read
		})
	}
}
