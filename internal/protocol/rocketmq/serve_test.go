package rocketmq

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// serveAt starts a service with the standard broker port on a loopback address that no other test has.
// Its node, one of two, is known to clients by the advertised host.
func serveAt(t *testing.T, host, advertise string) *served {
	t.Helper()
	b := fronttest.New(fronttest.RealTime(), fronttest.Nodes(2))
	t.Cleanup(b.Close)
	nodes := b.Cluster().Nodes()
	for i := range nodes {
		nodes[i].Addresses = map[string]string{topology.AddressName: net.JoinHostPort(advertise, "10911")}
	}
	nodes[1].Alive = false
	b.SetNodes(nodes)
	l, err := net.Listen("tcp", net.JoinHostPort(host, "10911"))
	if err != nil {
		t.Fatal(err)
	}
	s := &served{broker: b, addr: l.Addr().String(), Front: New(b, Options{
		Default: topology.GroupConf{Mode: topology.ModeDLedger}})}
	service := s.Serve(Listen{Broker: l, Clock: b.Now})
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		if err := service.Shutdown(ctx); err != nil {
			t.Error(err)
		}
	})
	return s
}

func TestTheVIPPortOfEveryBrokerAnswers(t *testing.T) {
	const host = "127.77.0.1"
	taken, err := net.Listen("tcp", host+":10914")
	if err != nil {
		t.Fatal(err)
	}
	serveAt(t, host, host)
	brokerAt := func(port string) string {
		c, err := net.DialTimeout("tcp", net.JoinHostPort(host, port), time.Second)
		if err != nil {
			return err.Error()
		}
		t.Cleanup(func() { c.Close() })
		for line := range strings.Lines(string((&raw{t: t, c: c}).ask(wire.GetBrokerConfig, nil, "").Body)) {
			if name, ok := strings.CutPrefix(line, "brokerName="); ok {
				return strings.TrimSpace(name)
			}
		}
		return "no name"
	}
	// The second node is away, and another one speaks for its broker.
	for port, want := range map[string]string{"10911": "broker-1", "10909": "broker-1", "10931": "broker-2",
		"10929": "broker-2", "10916": "shared"} {
		if got := brokerAt(port); got != want {
			t.Errorf("port %s: %s, want %s", port, got, want)
		}
	}
	taken.Close()
	await(t, "the VIP port that was taken", func() bool { return brokerAt("10914") == "shared" })
}

func TestMessageIDsNameTheAdvertisedAddress(t *testing.T) {
	for host, c := range map[string]struct{ advertise, want string }{
		"127.77.0.2": {"127.77.0.50", "127.77.0.50"},
		"127.77.0.3": {"", "127.77.0.3"},
		"127.77.0.4": {"localhost", "127.0.0.1"},
	} {
		s := serveAt(t, host, c.advertise)
		s.makeTopic(t, "t", 1)
		s.addr = host + ":10909" // a client with the VIP channel gets the same id
		r := s.raw(t)
		sent := r.put("t", 0, "", "message")
		wantCode(t, sent, wire.Success)
		id := sent.Str("msgId")
		at, _, err := wire.ParseMessageID([]byte(id))
		if err != nil || remoting.AddrOf(at).Addr().String() != c.want || at.Port != 10911 {
			t.Errorf("at %s, known as %q: the id names %s, %v", host, c.advertise, remoting.AddrOf(at), err)
		}
		_, ms := r.get("t", 0, 0, nil)
		if len(ms) != 1 || ms[0].Store != at {
			t.Errorf("at %s: a message names another address than its id: %+v", host, ms)
		}
	}
}
