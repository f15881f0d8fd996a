package rocketmq_test

import (
	"context"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

// serveAt starts a service with the standard broker port on a loopback address that no other test has.
// Its node, one of two, is known to clients by the advertised host.
func serveAt(t *testing.T, host, advertise string) *Server {
	t.Helper()
	return serveWithPeer(t, host, topology.ModeDLedger, func(nodes []core.NodeInfo) {
		nodes[0].Addresses[topology.AddressName] = net.JoinHostPort(advertise, "10911")
		nodes[1].Alive = false
	})
}

// serveWithPeer starts a service for node 1 of two. The nodes advertise separate addresses unless adjust changes them.
func serveWithPeer(t *testing.T, host string, mode topology.Mode, adjust func([]core.NodeInfo)) *Server {
	t.Helper()
	b := fronttest.New(fronttest.RealTime(), fronttest.Nodes(2))
	t.Cleanup(b.Close)
	nodes := b.Cluster().Nodes()
	for i, advertised := range []string{host, "127.77.0.200"} {
		nodes[i].Addresses = map[string]string{topology.AddressName: advertised + ":10911"}
	}
	adjust(nodes)
	b.SetNodes(nodes)
	l, err := net.Listen("tcp", net.JoinHostPort(host, "10911"))
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{Broker: b, Addr: l.Addr().String(), Front: rocketmq.New(b, Options{
		Default: topology.GroupConf{Mode: mode}})}
	service := s.Serve(rocketmq.Listen{Broker: l, Clock: b.Now})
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
		for line := range strings.Lines(string((&Client{T: t, Conn: c}).Ask(wire.GetBrokerConfig, nil, "").Body)) {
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
	Await(t, "the VIP port that was taken", func() bool { return brokerAt("10914") == "shared" })
}

func TestMessageIDsNameTheAdvertisedAddress(t *testing.T) {
	for host, c := range map[string]struct{ advertise, want string }{
		"127.77.0.2": {"127.77.0.50", "127.77.0.50"},
		"127.77.0.3": {"", "127.77.0.3"},
		"127.77.0.4": {"localhost", "127.0.0.1"},
	} {
		s := serveAt(t, host, c.advertise)
		s.MakeTopic(t, "t", 1)
		s.Addr = host + ":10909" // a client with the VIP channel gets the same id
		r := s.Dial(t)
		sent := r.Produce("t", 0, "", "message")
		WantCode(t, sent, wire.Success)
		id := sent.Str("msgId")
		at, _, err := wire.ParseMessageID([]byte(id))
		if err != nil || remoting.AddrOf(at).Addr().String() != c.want || at.Port != 10911 {
			t.Errorf("at %s, known as %q: the id names %s, %v", host, c.advertise, remoting.AddrOf(at), err)
		}
		_, ms := r.Pull("t", 0, 0, nil)
		if len(ms) != 1 || ms[0].Store != at {
			t.Errorf("at %s: a message names another address than its id: %+v", host, ms)
		}
	}
}

// mqadmin sendMsgStatus and clusterRT measure a broker by sending to the topic that has its name.
func TestTopicOfABrokerKeepsItsSingleQueueAfterASend(t *testing.T) {
	s := serveWithPeer(t, "127.77.0.5", topology.ModeSingle, func([]core.NodeInfo) {})
	for topic, specified := range map[string]string{"broker-1": "broker-1", "broker-2": ""} {
		fields := Fields{"a": "producers", "b": topic, "c": topology.TemplateTopic, "d": "4", "e": "0", "n": specified}
		WantCode(t, s.Dial(t).Ask(wire.SendMessageV2, fields, "message"), wire.Success)
		parts := s.Node.View.Topic([]byte(topic)).Parts
		if first := parts[0]; len(parts) != 1 || first.Group != topic || len(first.Queues) != 1 {
			t.Errorf("topic %s is on %d brokers, with %d queues on %s; want one queue on its own broker",
				topic, len(parts), len(first.Queues), first.Group)
		}
	}
}

func TestTopicOfTheClusterKeepsTheQueuesOfItsRouteAfterASend(t *testing.T) {
	r := Serve(t, Options{}).Dial(t)
	for queue := range topology.QueuesTemplate {
		fields := Fields{"a": "producers", "b": "DefaultCluster", "c": topology.TemplateTopic, "d": "4", "e": strconv.Itoa(queue)}
		WantCode(t, r.Ask(wire.SendMessageV2, fields, "message"), wire.Success)
	}
}

func TestPortOfASendOverridesItsBrokerName(t *testing.T) {
	for i, c := range []struct {
		name, peer       string // peer is the host that node 2 advertises; "self" stands for that of node 1
		port             string
		topic            string
		specified, wants string
	}{
		{"retry on another node", "127.77.0.200", "10911", "both", "broker-2", "broker-1"},
		{"retry on the VIP channel", "127.77.0.200", "10909", "both", "broker-2", "broker-1"},
		{"topic is not on the port's broker", "127.77.0.200", "10911", "second", "broker-2", "broker-2"},
		{"broker port of a shared address", "self", "10911", "both", "broker-2", "broker-2"},
		{"peer advertises no host", "", "10911", "both", "broker-2", "broker-2"},
		{"fixed port of this node", "self", "10921", "both", "broker-2", "broker-1"},
		{"fixed port of the peer", "self", "10931", "both", "broker-1", "broker-2"},
		{"fixed port without a name", "self", "10929", "both", "", "broker-2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			host := "127.77.1." + strconv.Itoa(i+1)
			s := serveWithPeer(t, host, topology.ModeSingle, func(nodes []core.NodeInfo) {
				nodes[1].Addresses[topology.AddressName] = strings.Replace(c.peer, "self", host, 1) + ":10911"
			})
			wishes := s.Node.View.Everywhere(1, 1, wire.PermRead|wire.PermWrite)
			if c.topic == "second" {
				wishes = wishes[1:]
			}
			created := make(chan error, 1)
			s.Node.View.Ensure(&topology.Change{Topic: c.topic, Wishes: wishes}, func(err error) { created <- err })
			if err := <-created; err != nil {
				t.Fatal(err)
			}
			s.Addr = host + ":" + c.port
			sent := s.Dial(t).Ask(wire.SendMessageV2, Fields{"a": "producers", "b": c.topic, "e": "0", "n": c.specified}, "message")
			WantCode(t, sent, wire.Success)
			_, physical, err := wire.ParseMessageID([]byte(sent.Str("msgId")))
			if got := s.Gateway.BrokerOf(physical); err != nil || got != c.wants {
				t.Errorf("the message was stored on %q (error %v), want %s", got, err, c.wants)
			}
		})
	}
}

func TestNodeWithItsOwnAddressLeavesUnusedPortsFree(t *testing.T) {
	const host = "127.77.0.5"
	serveWithPeer(t, host, topology.ModeSingle, func([]core.NodeInfo) {})
	for _, port := range []string{"10921", "10931"} { // other nodes on the machine may use them as broker ports
		l, err := net.Listen("tcp", host+":"+port)
		if err != nil {
			t.Fatal(err)
		}
		l.Close()
	}
}
