package mqtt

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/service/auth"
	"trine/internal/service/monitor"
	_ "trine/tests/support/protocols"
)

const day = 24 * time.Hour

// skip advances the clocks at once, and gives the server time to notice.
func (n *laggingNode) skip(d time.Duration) {
	n.skipped.Add(int64(d))
	n.Advance(d)
	pass(2 * monitor.KeptFor)
}

// status returns a function that returns the warnings by their kind, as a status request would.
func (n *laggingNode) status(disk func() (total, free int64)) func() map[string]string {
	survey := monitor.New(n, auth.NewNodes(n.Cluster(), nil), []monitor.Source{Monitor{n.server, disk}}, nil)
	n.t.Cleanup(survey.Close)
	return func() map[string]string {
		survey.StartInspection()(n.t.Context())
		warnings := map[string]string{}
		for _, w := range survey.ProtocolWarnings() {
			warnings[w.Kind] = w.Text
		}
		return warnings
	}
}

func TestSessionKeepsItsMessagesAndIsReportedOnlyAfterALongWeekend(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		status := n.status(func() (total, free int64) { return 1 << 30, 1 << 30 })
		n.open("pump", v311).subscribe("commands", 1).drop()
		server := n.open("server", cleanSession).publish("commands", false, "start")
		server.drop()
		n.expect("length limit", n.queue("pump").Stream.Queue.LengthMax, 0)

		n.skip(4 * day)
		n.expect("warnings after a long weekend", status(), map[string]string{})
		n.skip(3 * day)
		n.expect("warning after a week", status()["mqtt_abandoned_sessions"], `1 MQTT session has been offline for more than 5 days, `+
			`with 1 queued message ("pump"); if the clients will not return, run: trine mqtt sessions delete --all --offline-for 120h`)

		n.open("pump", v311).receive("start")
		pass(time.Second)
		n.expect("warnings after the client's return", status(), map[string]string{})
	})
}

func TestOnlyTheFormerDefaultExpiryIsLifted(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		oneDay := func(p *wire.Connect) { p.Properties.SessionExpiry = wire.Some[uint32](86400) }
		n.open("requested", oneDay).drop()
		node := n.server.self()
		for _, op := range []session.Op{session.Connect, session.Disconnect} { // as an earlier release sends them
			_, err := n.server.askRegistry(t.Context(), &session.Request{Op: op, Key: session.KeyOf("/", "limited"),
				Owner: session.Owner{Node: node, Conn: 1 << 40}, State: session.State{Expiry: 86400}})
			n.must(err)
		}
		for id, want := range map[string]uint32{"requested": 86400, "limited": session.NeverExpires} {
			info, err := n.server.Session(t.Context(), "/", id)
			n.must(err)
			n.expect("expiry of "+id, info.ExpirySeconds, want)
		}
	})
}

// The in-memory broker keeps the queued messages on the heap, so the test subtracts them.
func TestWeekOfAbandonedSessionsKeepsMemoryBoundedAndIsReportedBeforeTheDiskIsFull(t *testing.T) {
	const sessionsPerDay, messagesPerDay, messageBytes, diskBytes = 10, 40, 4 << 10, 40 << 20
	const sessionBytesMax, messageOverheadMax = 32 << 10, 1 << 10
	simulate(t, func(t *testing.T, n *laggingNode) {
		var stored int64
		status := n.status(func() (total, free int64) { return diskBytes, diskBytes - stored*messageBytes })
		heap := func() int64 {
			var stats runtime.MemStats
			runtime.GC()
			runtime.GC()
			runtime.ReadMemStats(&stats)
			return int64(stats.HeapAlloc) - stored*(messageBytes+messageOverheadMax)
		}
		var heapAfterFirstDay int64
		var warnings map[string]string
		for today := range 7 {
			for i := range sessionsPerDay {
				n.open(fmt.Sprintf("device-%d-%d", today, i), v311).subscribe("news", 1).drop()
			}
			server := n.open("server", cleanSession)
			for range messagesPerDay {
				server.publish("news", false, strings.Repeat("x", messageBytes))
			}
			server.drop()
			stored += int64(messagesPerDay * sessionsPerDay * (today + 1))
			n.skip(day)
			warnings = status()
			backlog := warnings["mqtt_offline_backlog"]
			switch used := stored * messageBytes; {
			case today == 0:
				n.expect("warnings after a day", warnings, map[string]string{})
				heapAfterFirstDay = heap()
			case used > diskBytes/3 && !strings.Contains(backlog, `"device-0-0"`):
				t.Fatalf("with %d of %d bytes used, the warning is %q", used, diskBytes, backlog)
			}
		}
		if growth := heap() - heapAfterFirstDay; growth > 6*sessionsPerDay*sessionBytesMax {
			t.Errorf("the heap has grown by %d bytes for %d sessions", growth, 6*sessionsPerDay)
		}
		if text := warnings["mqtt_abandoned_sessions"]; !strings.HasPrefix(text, "30 MQTT sessions have been offline") {
			t.Errorf("got the warning %q", text)
		}
		n.expect("connections", len(n.server.connections()), 0)
		if want := fmt.Sprint(stored, " queued messages"); !strings.Contains(warnings["mqtt_offline_backlog"], want) {
			t.Errorf("got the warning %q, want %s", warnings["mqtt_offline_backlog"], want)
		}
	})
}
