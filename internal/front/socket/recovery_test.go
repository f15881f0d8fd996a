package socket

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/util/panics"
)

func containPanics(t *testing.T) {
	panics.Contain(true)
	t.Cleanup(func() { panics.Contain(false) })
}

// faulty is an echo that panics once in the method that a test selects, after it has written half of a response.
type faulty struct {
	*echo
	in string
}

func (f *faulty) failIn(method string) {
	if f.in == method {
		f.in = ""
		f.w.Out().B = append(f.w.Out().B, "half a fra"...)
		panic("bug in " + method)
	}
}

func (f *faulty) Feed(now core.Now, b []byte) error { f.failIn("Feed"); return f.echo.Feed(now, b) }
func (f *faulty) Tick(now core.Now) core.Time       { f.failIn("Tick"); return f.echo.Tick(now) }
func (f *faulty) Drained(core.Now)                  { f.failIn("Drained") }
func (f *faulty) Closed(now core.Now, err error)    { f.echo.Closed(now, err); f.failIn("Closed") }

func serveFaulty(t *testing.T, work front.Work) (h *house, conns chan *faulty) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	h, conns = &house{closed: make(chan error, 10)}, make(chan *faulty, 10)
	h.Server = Serve(l, Options{Work: work, Open: func(w Wire) Conn {
		f := &faulty{echo: &echo{w: w, closed: h.closed}}
		conns <- f
		return f
	}})
	t.Cleanup(func() { _ = h.Shutdown(context.Background()) })
	return h, conns
}

func TestPanicClosesOnlyItsConnection(t *testing.T) {
	containPanics(t)
	arm := func(f *faulty, method string) {
		f.w.Lock()
		defer f.w.Unlock()
		f.in = method
	}
	for name, provoke := range map[string]func(*faulty, net.Conn){
		"Feed":    func(f *faulty, c net.Conn) { arm(f, "Feed"); say(t, c, "x") },
		"Tick":    func(f *faulty, c net.Conn) { arm(f, "Tick"); say(t, c, ".") },
		"Drained": func(f *faulty, c net.Conn) { arm(f, "Drained"); say(t, c, "xy") },
		"Closed":  func(f *faulty, c net.Conn) { arm(f, "Closed"); _ = c.(*net.TCPConn).CloseWrite() },
		"callback": func(f *faulty, _ net.Conn) {
			f.w.Lock()
			defer f.w.Unlock()
			f.in = "callback"
			f.failIn("callback")
		},
		"background work": func(f *faulty, _ net.Conn) {
			defer CloseOnPanic(f.w)
			panic("bug in the background")
		},
	} {
		h, conns := serveFaulty(t, idle{})
		victim, f := h.dial(t), <-conns
		other := h.dial(t)
		say(t, other, "hello")
		hear(t, other, "hello")
		say(t, victim, "hello")
		hear(t, victim, "hello")
		before := panics.Count()

		provoke(f, victim)
		_ = victim.SetReadDeadline(time.Now().Add(30 * time.Second))
		rest, err := io.ReadAll(victim)
		if errors.Is(err, os.ErrDeadlineExceeded) || strings.Contains(string(rest), "half") {
			t.Fatalf("%s: the client read %q, %v; want a closed connection without the partial response", name, rest, err)
		}
		if err := <-h.closed; name != "Closed" && err != errPanic {
			t.Errorf("%s: the connection was closed with %v", name, err)
		}
		for deadline := time.Now().Add(30 * time.Second); h.Conns() > 1 && time.Now().Before(deadline); {
			time.Sleep(time.Millisecond)
		}
		if open, counted := h.Conns(), panics.Count()-before; open != 1 || counted != 1 {
			t.Errorf("%s: %d connections are open and %d panics were counted, want one of each", name, open, counted)
		}
		say(t, other, "still here")
		hear(t, other, "still here")
		other.Close()
	}
}

func TestPanicEndsAConnectionWithoutASocket(t *testing.T) {
	containPanics(t)
	w := NewSocketless(Info{}, front.SystemClock())
	f := &faulty{echo: &echo{w: w}, in: "Feed"}
	w.Feed(f, []byte("x"))
	if out, err := w.Await(t.Context(), f, nil); len(out) > 0 || !errors.Is(err, errPanic) {
		t.Errorf("got %q, %v; want only the error", out, err)
	}
}

func TestHTTPPanicIsCounted(t *testing.T) {
	s := httptest.NewServer(panics.ReportHTTP(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/abort" {
			panic(http.ErrAbortHandler)
		}
		panic("bug")
	})))
	defer s.Close()
	for path, want := range map[string]uint64{"/abort": 0, "/bug": 1} {
		before := panics.Count()
		if _, err := s.Client().Get(s.URL + path); err == nil || panics.Count()-before != want {
			t.Errorf("%s: error %v, %d panics counted; want an error and %d", path, err, panics.Count()-before, want)
		}
	}
}

// brokenCore is a node whose event loop violates an invariant.
type brokenCore struct{ idle }

func (brokenCore) End(func()) bool {
	core.Assert(false, "planted")
	return false
}

func TestPanicInTheNodesWorkIsNotRecovered(t *testing.T) {
	const child = "FRONT_TEST_BROKEN_CORE"
	if os.Getenv(child) != "" {
		containPanics(t)
		h, _ := serveFaulty(t, brokenCore{})
		c := h.dial(t)
		say(t, c, "x")
		_ = c.SetReadDeadline(time.Now().Add(10 * time.Second))
		_, _ = io.ReadAll(c)
		return
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), child+"=1")
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "panic: assertion failed: planted") {
		t.Errorf("the process ended with %v, want the panic:\n%s", err, out)
	}
}
