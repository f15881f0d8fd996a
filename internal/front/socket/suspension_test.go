package socket

import (
	"errors"
	"net"
	"syscall"
	"testing"
	"time"
	"trine/internal/front/events"
)

func TestSuspendedListenerClosesAndRefusesClients(t *testing.T) {
	roster, recorded := NewRoster(), events.NewEvents(nil)
	h := serve(t, Options{Roster: roster, Events: recorded})
	before := h.dial(t)
	say(t, before, "hello")
	hear(t, before, "hello")

	roster.Suspend("standby")
	hear(t, before, "shut")
	during, err := net.Dial("tcp", h.Addr().String())
	if err == nil {
		defer during.Close()
		_ = during.SetReadDeadline(time.Now().Add(30 * time.Second))
		_, err = during.Read(make([]byte, 1))
	}
	if !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %v, want a reset", err)
	}

	roster.Suspend("")
	after := h.dial(t)
	say(t, after, "hello")
	hear(t, after, "hello")
	if refused := recorded.Since(0, events.EventRefused); len(refused) != 1 || refused[0].Text != "standby" {
		t.Errorf("got the events %+v, want one refusal", refused)
	}
}
