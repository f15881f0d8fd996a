package events

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"unicode/utf8"

	"trine/internal/core"
)

func TestAFloodOfRefusalsCountsAsOneEvent(t *testing.T) {
	now := core.Stamp(1_000_000)
	e := NewEvents(func() core.Stamp { return now })
	e.Refuse(Event{Client: "10.0.0.1:1", User: "shop", Asked: "login", Text: "no such user"})
	for i := range 5000 {
		now++
		e.Refuse(Event{Client: fmt.Sprintf("10.0.0.9:%d", i), User: "root", Asked: "login", Text: "no such user"})
	}
	all := e.Since(0, EventRefused)
	if len(all) != 2 || all[0].Times != 5000 || all[0].Client != "10.0.0.9:4999" || all[0].First != 1_000_001 ||
		all[1].User != "shop" {
		t.Fatalf("%d events, %+v", len(all), all)
	}
	if n := e.Refused(); n != 5001 {
		t.Errorf("%d refused", n)
	}
	now += 11 * minuteMs
	if n := e.Refused(); n != 0 {
		t.Errorf("%d refused after ten minutes", n)
	}
	e.Refuse(Event{Client: "10.0.0.9:1", User: "root", Asked: "login", Text: "no such user"})
	if all = e.Since(now-1, ""); len(all) != 1 || all[0].Times != 1 {
		t.Errorf("later ones are a new event: %+v", all)
	}
}

func TestAGuesserOfNamesLeavesWhatOthersDid(t *testing.T) {
	now := core.Stamp(1_000_000)
	e := NewEvents(func() core.Stamp { return now })
	e.Refuse(Event{Client: "10.0.0.1:1", User: "shop", Asked: "login", Text: "no such user"})
	for i := range 5000 {
		now += 10
		e.Refuse(Event{Client: "10.0.0.9:7", User: fmt.Sprint("u", i), Asked: "login", Text: "no such user"})
	}
	all := e.Since(0, "")
	if len(all) != eventsEach+2 || all[len(all)-1].User != "shop" {
		t.Fatalf("%d events, the oldest %+v", len(all), all[len(all)-1])
	}
	if all[0].Times != 5000-eventsEach || all[0].User != "" || all[0].Client != "10.0.0.9" || !all[0].Combined {
		t.Errorf("the others count together: %+v", all[0])
	}
	now += spanMs + 1
	e.Refuse(Event{Client: "10.0.0.9:7", User: "late", Asked: "login", Text: "no such user"})
	if all = e.Since(now-1, ""); len(all) != 1 || all[0].User != "late" {
		t.Errorf("after a while a host's refusals are told apart again: %+v", all)
	}
}

func TestRefusalWithinTheProcessHasNoPort(t *testing.T) {
	e := NewEvents(nil)
	e.Refuse(Event{Client: "127.0.0.1:0", Text: "denied"})
	if got := e.Since(0, "")[0].Client; got != "127.0.0.1" {
		t.Errorf("got the client %q", got)
	}
}

func TestOldEventsMakeRoom(t *testing.T) {
	e := NewEvents(nil)
	for i := range 3 * eventsMax {
		e.Refuse(Event{Client: fmt.Sprintf("10.0.%d.%d:1", i/250, i%250), Text: "no"})
		e.Add(Event{Kind: EventNode, Text: fmt.Sprint(i)})
	}
	if r, n := len(e.Since(0, EventRefused)), len(e.Since(0, EventNode)); r != eventsMax || n != eventsMax {
		t.Errorf("%d refusals, %d others", r, n)
	}
	if len(e.same) != eventsMax || len(e.hosts) != eventsMax {
		t.Errorf("of those dropped %d keys, %d hosts are left", len(e.same), len(e.hosts))
	}
}

func TestWhatStrangersChoseIsCutAndStaysText(t *testing.T) {
	e := NewEvents(nil)
	e.Refuse(Event{Client: "h:1", User: "a\x1b[31m\r\n\u202eb", Asked: strings.Repeat("é", 10_000), Text: "\xff\xfe"})
	v := e.Since(0, "")[0]
	if v.User != "a\uFFFD[31m\uFFFD\uFFFD\uFFFDb" || v.Text != "\uFFFD\uFFFD" {
		t.Errorf("%q, %q", v.User, v.Text)
	}
	if !utf8.ValidString(v.Asked) || len(v.Asked) > eventNameMax || !strings.HasSuffix(v.Asked, "é...") {
		t.Errorf("%d bytes: %q", len(v.Asked), v.Asked)
	}
}

func TestRefusedAnonymousClientIsLoggedOnce(t *testing.T) {
	var log strings.Builder
	e := NewEvents(func() core.Stamp { return 1 })
	e.Log = slog.New(slog.NewTextHandler(&log, nil))
	refusal := Refusal{Asked: "GET_ROUTEINFO_BY_TOPIC", Text: LoginRequired + "10.0.0.9 is not in --anonymous-from"}
	for _, client := range []string{"10.0.0.9:4000", "10.0.0.9:4001"} {
		e.Refuse(refusal.Event("rocketmq", client))
	}
	if lines := strings.Count(log.String(), refusal.Text); lines != 1 {
		t.Errorf("got %d log lines, want 1: %s", lines, &log)
	}
}
