package httpjson

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/util/memory"
)

// pipeWriter is an http.ResponseWriter with the deadlines of its connection.
type pipeWriter struct{ net.Conn }

func (pipeWriter) Header() http.Header { return http.Header{} }
func (pipeWriter) WriteHeader(int)     {}

func TestSlowClientIsInterruptedOnlyWhileMemoryIsLow(t *testing.T) {
	const size = 1 << 20
	for _, c := range []struct {
		name   string
		use    memory.Use
		upload bool
	}{{"request", memory.HTTP, true}, {"response", memory.HTTP, false}, {"reserved response", memory.Admin, false}} {
		synctest.Test(t, func(t *testing.T) {
			account := memory.NewAccount(64 * size)
			server, client := net.Pipe()
			defer client.Close()
			result := make(chan error, 1)
			go func() {
				defer server.Close()
				w, r, release := WithAccount(pipeWriter{server}, httptest.NewRequest("POST", "/", server), account)
				defer release()
				if c.use == memory.Admin {
					reserved, _ := account.TryReserve(c.use, size)
					KeepUntilSent(r, &reserved)
				}
				var err error
				if c.upload {
					_, err = io.ReadAll(LimitBody(w, r, size))
				} else {
					_, err = w.Write(make([]byte, size))
				}
				result <- err
			}()
			transfer := func(bytesPerSecond int) {
				for range 30 {
					if c.upload {
						client.Write(make([]byte, bytesPerSecond))
					} else {
						client.Read(make([]byte, bytesPerSecond))
					}
					time.Sleep(time.Second)
				}
			}
			limit := account.Limit(c.use)
			transfer(2 << 10)
			transfer(8 << 10)
			account.Add(c.use, limit)
			transfer(8 << 10)
			if held := account.Used(c.use) - int64(limit); held < size {
				t.Fatalf("%s: %d bytes are counted during the transfer, want at least %d", c.name, held, size)
			}
			transfer(1)
			account.Add(c.use, -limit)
			if held := account.Total(); held != 0 {
				t.Fatalf("%s: the slow client still holds %d bytes", c.name, held)
			}
			err := <-result
			if !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("%s: got %v, want a timeout", c.name, err)
			}
		})
	}
}
