package socket

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"os"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/node/rawsys"
)

func TestEstablishedClientOvertakesAStormOfLogins(t *testing.T) {
	const storm = 100
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var established net.Conn
	var served, opened, ahead atomic.Int32
	login := func() {
		if served.Add(1) == 1 {
			_, _ = established.Write([]byte("e"))
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closed := make(chan error, storm+1)
	h := &house{Server: Serve(rawsys.Listener{Listener: l}, Options{Handshake: time.Hour, Open: func(w Wire) Conn {
		if opened.Add(1) == 1 {
			return &marker{echo{w: w, closed: closed}, func() { ahead.Store(served.Load()) }}
		}
		return &marker{echo{w: w, closed: closed}, login}
	}})}
	t.Cleanup(func() { _ = h.Shutdown(context.Background()) })
	established = h.dial(t)
	for range setupReads {
		say(t, established, "x")
		hear(t, established, "x")
	}
	clients := make([]net.Conn, storm)
	for i := range clients {
		clients[i] = h.dial(t)
	}
	until(t, "all are connected", func() bool { return opened.Load() == storm+1 })
	for _, c := range clients {
		rawsys.Wrap(c).(tryWriter).TryWrite([]byte("x")) // a raw call keeps the processor, so all arrive at once
	}
	hear(t, established, "e")
	if n := ahead.Load(); n > storm/2 {
		t.Errorf("%d of %d logins were served before an established client's request", n, storm)
	}
	until(t, "all are served", func() bool { return served.Load() == storm })
}

// marker is an echo that calls fed for each read.
type marker struct {
	echo
	fed func()
}

func (m *marker) Feed(now core.Now, b []byte) error {
	m.fed()
	return m.echo.Feed(now, b)
}

// grantAll returns the IDs of the turns that a can grant, in order. Each turn must fill a batch.
func grantAll(a *admission, now time.Time, turns map[uint64]turn) (ids []uint64) {
	for range len(turns) {
		a.grant(now)
		for id, t := range turns {
			select {
			case <-t.granted:
				ids = append(ids, id)
				delete(turns, id)
			default:
			}
		}
	}
	return ids
}

func TestQueuesTakeTurnsAndPauseWhileOperationsArePending(t *testing.T) {
	var a admission
	var mqtt, kafka turnQueue
	now, turns := time.Now(), map[uint64]turn{}
	request := func(q *turnQueue, ids ...uint64) {
		for _, id := range ids {
			turns[id] = turn{id, batchCost, make(chan struct{}), now}
			a.push(q, turns[id])
		}
	}
	expect := func(when string, want ...uint64) {
		t.Helper()
		if got := grantAll(&a, now, turns); !slices.Equal(got, want) {
			t.Errorf("%s: granted %v, want %v", when, got, want)
		}
	}
	fill := func() (done func()) {
		for range pendingMax {
			done = a.track(&mqtt, now)
		}
		return done
	}
	request(&mqtt, 3, 1, 2)
	request(&kafka, 9, 8)
	expect("at first", 1, 8, 2, 9, 3)

	done := fill()
	request(&mqtt, 4)
	request(&kafka, 10)
	expect("at the limit", 10)
	done()
	expect("after an operation has ended", 4)

	done = fill()
	request(&mqtt, 5)
	expect("above the limit")
	now = now.Add(pendingAgeMax)
	expect("after the operations have expired", 5)

	fill()
	done()
	request(&mqtt, 6)
	expect("after an expired operation has ended")
	a.unlimit(&mqtt)
	expect("during a shutdown", 6)
}

func TestAdmissionRestsOnlyForBusyClientsOnSaturatedProcessors(t *testing.T) {
	const ms, never = time.Millisecond, -1
	for name, c := range map[string]struct {
		turns                       int
		poll, waited, busyAgo, rest time.Duration
	}{
		"slow poll":              {batchCost, 2 * ms, 0, activityPeriod, 6 * ms},
		"two batches":            {2 * batchCost, 2 * ms, 0, 0, 12 * ms},
		"very slow poll":         {batchCost, time.Second, 0, 0, restMax},
		"quick poll":             {batchCost, ms / 10, 0, 0, 0},
		"few logins":             {batchCost - 1, 2 * ms, 0, 0, 0},
		"logins would time out":  {batchCost, 2 * ms, restWaitMax, 0, 0},
		"no busy client":         {batchCost, 2 * ms, 0, never, 0},
		"client has become idle": {batchCost, 2 * ms, 0, 2 * activityPeriod, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var a admission
			var q turnQueue
			if c.busyAgo != never {
				a.noteBusyClient()
				time.Sleep(c.busyAgo)
			}
			began, polled := time.Now(), time.Duration(0)
			for id := range c.turns {
				a.push(&q, turn{uint64(id), 1, make(chan struct{}), began.Add(-c.waited)})
			}
			a.dispatch(nil, func() {
				polled += c.poll
				time.Sleep(c.poll)
			})
			if rest := time.Since(began) - polled; rest != c.rest {
				t.Errorf("%s: rested for %v, want %v", name, rest, c.rest)
			}
		})
	}
}

func TestLaterTurnsOfALoginDoNotHideAnOverdueBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const poll = 2 * time.Millisecond
		var a admission
		var q turnQueue
		a.noteBusyClient()
		began, polls := time.Now(), 0
		request := func(n int, since time.Time) {
			for id := range n {
				a.push(&q, turn{uint64(id), 1, make(chan struct{}), since})
			}
		}
		request(2*batchCost, began.Add(-restWaitMax))
		a.dispatch(nil, func() {
			if polls++; polls == 1 {
				request(batchCost, time.Now()) // the clients of the first batch have answered
			}
			time.Sleep(poll)
		})
		if rest := time.Since(began) - time.Duration(polls)*poll; rest != 0 {
			t.Errorf("rested for %v, want no rest", rest)
		}
	})
}

func TestOnlyAClientThatStaysBusySlowsDownLogins(t *testing.T) {
	for operations, want := range map[int]bool{busyOperations - 1: false, busyOperations: true} {
		synctest.Test(t, func(t *testing.T) { // the result expires after two periods
			nc, other := net.Pipe()
			c := newSocket(&Server{o: Options{Clock: front.SystemClock(), Budget: NewBudget(NodeBytesMax)}}, nc)
			c.busy.Store(true)
			c.operations = operations
			c.periodEnded(os.ErrDeadlineExceeded)
			if got := c.s.o.Budget.admission.hasBusyClients(); got != want {
				t.Errorf("after %d operations in a period, hasBusyClients() = %v, want %v", operations, got, want)
			}
			nc.Close()
			other.Close()
		})
	}
}

// pause keeps a listener from granting the turns of a queue until resume is called.
func pause(s *Server, q *turnQueue) (resume func()) {
	for range pendingMax - 1 {
		s.o.Budget.admission.track(q, time.Now().Add(time.Hour))
	}
	return s.o.Budget.admission.track(q, time.Now().Add(time.Hour))
}

// deadlines records the last deadline that was set for both directions.
type deadlines struct {
	net.Conn
	last *atomic.Pointer[time.Time]
}

func (d deadlines) SetDeadline(t time.Time) error {
	if !t.IsZero() {
		d.last.Store(&t)
	}
	return d.Conn.SetDeadline(t)
}

func TestWaitingForATurnDoesNotCountTowardTheLoginTimeout(t *testing.T) {
	var last atomic.Pointer[time.Time]
	h := serve(t, Options{TLS: selfSigned(t), Handshake: time.Hour, Wrap: func(c net.Conn) net.Conn { return deadlines{c, &last} }})
	resume := pause(h.Server, &h.opening)
	c, handshake := tls.Client(h.dial(t), &tls.Config{InsecureSkipVerify: true}), make(chan error, 1)
	go func() { handshake <- c.Handshake() }()
	until(t, "the handshake waits", h.o.Budget.admission.backlogged)
	time.Sleep(longWait)
	resumed := time.Now()
	resume()
	if err := <-handshake; err != nil {
		t.Fatal(err)
	}
	if left := last.Load().Sub(resumed); left < time.Hour {
		t.Errorf("the client has %v for its login after its turn, want an hour", left)
	}
}

func TestSlowClientsDoNotBlockLogins(t *testing.T) {
	h := serve(t, Options{TLS: selfSigned(t), Handshake: time.Hour, Log: slog.New(slog.DiscardHandler)})
	for i := range 2 * pendingMax {
		if c := h.dial(t); i%2 == 0 {
			say(t, c, "\x16\x03") // the start of a TLS record
		}
	}
	c := tls.Client(h.dial(t), &tls.Config{InsecureSkipVerify: true})
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	say(t, c, "x")
	hear(t, c, "x")
}

func TestClientAtTheConnectionLimitWaitsForQueuedTeardowns(t *testing.T) {
	h, b, _ := crowded(t)
	var c net.Conn
	for range b.places.max {
		c = h.dial(t)
		say(t, c, "x")
		hear(t, c, "x")
	}
	resume := pause(h.Server, &h.closing)
	c.Close()
	until(t, "the teardown waits", b.admission.backlogged)
	accepted := lastConnID.Load() + 1
	c = h.dial(t)
	until(t, "the next client is accepted", func() bool { return lastConnID.Load() == accepted })
	time.Sleep(10 * enterRetry)
	resume()
	say(t, c, "x")
	hear(t, c, "x")
}

func TestUrgentTeardownDoesNotWaitForATurn(t *testing.T) {
	h := serve(t, Options{})
	c := h.dial(t)
	say(t, c, "x")
	hear(t, c, "x")
	e := <-h.conns
	e.w.Lock()
	e.urgent = true
	e.w.Unlock()
	defer pause(h.Server, &h.closing)()
	c.Close()
	until(t, "the connection is closed", func() bool { return len(h.closed) > 0 })
}

func TestOnlyOperationsOfTheSetupAndTheTeardownAreTracked(t *testing.T) {
	h := serve(t, Options{})
	c := h.dial(t)
	s := (<-h.conns).w.(*socket)
	expect := func(want string) {
		t.Helper()
		s.Lock()
		defer s.Unlock()
		defer TrackOperation(s)()
		a := &h.o.Budget.admission
		a.mu.Lock()
		defer a.mu.Unlock()
		if got := fmt.Sprint(h.opening.pending.Len(), h.closing.pending.Len()); got != want {
			t.Errorf("the numbers of pending setups and teardowns are %s, want %s", got, want)
		}
	}
	expect("1 0")
	say(t, c, "x")
	hear(t, c, "x")
	s.Lock()
	s.began = s.began.Add(-setupTime)
	s.Unlock()
	pause(h.Server, &h.opening)
	say(t, c, "y") // it needs no turn
	hear(t, c, "y")
	expect(fmt.Sprint(pendingMax, 0))
	c.Close()
	<-h.closed
	expect(fmt.Sprint(pendingMax, 1))
}
