package proxy

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/peer"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/topology"
)

func TestConnectionDoesNotRememberTopicsThatDoNotExist(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic("known", "NORMAL", 1)
	l := &link{s: s.Server}
	c := s.dial("c")
	c.send(message("known", "1", "m"))
	who, refused := s.client(identity{id: "c", from: s.clientFrom()}, socket.Info{}, "GO")
	if refused != nil {
		t.Fatal(refused)
	}
	ctx := context.WithValue(peer.NewContext(t.Context(), &peer.Peer{AuthInfo: l}), loginKey{}, authentication{client: who})
	for _, topic := range []string{strings.Repeat("x", 1<<20), "unknown", "known"} {
		if _, err := s.SendMessage(ctx, &v2.SendMessageRequest{Messages: []*v2.Message{message(topic, "2", "m")}}); err != nil {
			t.Fatal(err)
		}
	}
	if len(l.topics) != 1 || l.topics[0] != "known" {
		t.Errorf("the connection remembers %.40q, want only the topic that exists", l.topics)
	}
}

func TestIsolatedNodeClosesOnlyClientsThatItCannotServe(t *testing.T) {
	t.Parallel()
	roster := socket.NewRoster()
	s := serveOn(t, fronttest.New(fronttest.RealTime(), fronttest.Nodes(3)), Options{Roster: roster})
	s.makeTopic("both", "NORMAL", 1)
	s.makeTopicAt(topology.HomeGroup(2), "both", "NORMAL", 1)
	s.makeTopicAt(topology.HomeGroup(2), "remote", "NORMAL", 1)
	local := s.dial("local")
	local.send(message("both", "1", "m"))
	s.dial("remote").send(message("remote", "2", "m"))
	s.dial("consumer").receive("g", "both", nil)
	defer socket.RedirectStranded(s.broker.Cluster(), roster, s.broker.Now, slog.New(slog.DiscardHandler))()

	nodes := s.broker.Cluster().Nodes()
	nodes[0].Health = core.Health{Isolated: true}
	s.broker.SetNodes(nodes)
	for deadline := time.Now().Add(30 * time.Second); s.sockets.Conns() != 1; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%d connections are open, want 1", s.sockets.Conns())
		}
	}
	if left := roster.Clients(); len(left) != 1 || left[0].Name != "local" {
		t.Errorf("still connected: %+v, want the producer of the local queue", left)
	}
	for s.gateway.Available.Serves(s.gateway.KnownTopic("both"), topology.HomeGroup(2)) {
		time.Sleep(10 * time.Millisecond)
	}
	s.routes.expire("both")
	for range 4 {
		if st := local.send(message("both", "3", "m"))[0].Status; st.Code != v2.Code_OK {
			t.Errorf("send to a topic with a local queue: %v", st)
		}
	}
}
