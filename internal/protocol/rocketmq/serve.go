package rocketmq

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol"
	"trine/internal/protocol/rocketmq/conn"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/nameserver"
	"trine/internal/util/ticks"
)

// Listen says where a Service listens.
type Listen struct {
	NameServer   net.Listener                // nil: none
	Broker       net.Listener                // nil: none, and no group's port either
	Elsewhere    []string                    // addresses of NameServers that are to know the broker too
	TLS          *tls.Config                 // for clients that begin with it; nil: none may
	RequireTLS   bool                        // reject plaintext connections
	ElsewhereTLS func() (*tls.Config, error) // for each connection to Elsewhere; nil: plaintext
	Proxies      socket.Proxies
	Budget       *socket.Budget
	Work         front.Work // nil: connections take no part in it
	Clock        func() core.Now
	Log          *slog.Logger
	Events       *events.Events // what clients are refused
	Roster       *socket.Roster // who is connected
}

// Service is a Front with its listeners: NameServer, broker, and the ports of groups for
// which the node stands in. Two below each broker port is its fast port, which clients with
// the VIP channel use. One goroutine ticks and keeps the ports open.
type Service struct {
	*Front
	l     Listen
	ended sync.WaitGroup
	stop  chan struct{}
	tells *nameserver.Herald // nil: nobody

	mu      sync.Mutex
	servers []*socket.Server
	open    map[int]bool // ports above the broker's that are open
	failed  map[int]bool // those that could not be opened, which was said
}

const fastPortGap = 2

// firstResolveWait is how long Serve waits for the address of an advertised host name.
const firstResolveWait = time.Second

// defaultPortStep is the distance between the fixed ports of consecutive nodes' brokers.
const defaultPortStep = 10

// Serve begins to answer on the listeners, which the Service owns from here on.
func (f *Front) Serve(l Listen) *Service {
	if l.Log == nil {
		l.Log = slog.Default()
	}
	if l.Clock == nil {
		l.Clock = front.SystemClock()
	}
	s := &Service{Front: f, l: l, stop: make(chan struct{}), open: map[int]bool{},
		failed: map[int]bool{}}
	f.Tick(l.Clock())
	if l.NameServer != nil {
		s.serve(l.NameServer, "", conn.NoPort)
	}
	if l.Broker != nil {
		s.serve(l.Broker, "", conn.BrokerPort)
		s.ports()
		s.tells = nameserver.NewHerald(f.routes, l.Elsewhere, l.ElsewhereTLS, l.Log)
	}
	first := make(chan struct{})
	s.ended.Go(s.run)
	s.ended.Go(func() { f.conns.ResolveHost(s.stop, l.Log, sync.OnceFunc(func() { close(first) })) })
	select {
	case <-first:
	case <-time.After(firstResolveWait):
	}
	return s
}

func (s *Service) serve(l net.Listener, group string, port conn.Port) {
	server := socket.Serve(l, socket.Options{Name: "rocket", Protocol: string(interop.Name), Open: s.openAt(group, port), TLS: s.l.TLS,
		Either: !s.l.RequireTLS, Budget: s.l.Budget, Work: s.l.Work, Clock: s.l.Clock, Log: s.l.Log, Events: s.l.Events, Roster: s.l.Roster,
		Proxies: s.l.Proxies, Widen: true})
	s.mu.Lock()
	s.servers = append(s.servers, server)
	s.mu.Unlock()
}

// listen opens the port that lies so far above the broker's.
func (s *Service) listen(offset int, group string, kind conn.Port) error {
	if s.open[offset] {
		return nil
	}
	host, port, err := net.SplitHostPort(s.l.Broker.Addr().String())
	base, err2 := strconv.Atoi(port)
	if err = errors.Join(err, err2); err == nil {
		var l net.Listener
		if l, err = net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(base+offset))); err == nil {
			s.open[offset] = true
			s.serve(l, group, kind)
			return nil
		}
	}
	if !s.failed[offset] {
		s.failed[offset] = true
		s.l.Log.Warn("failed to listen on additional RocketMQ broker port", "port", base+offset,
			"group", group, "err", err)
	}
	return err
}

// ports opens the ports of groups for which this node has come to stand in, and all fast ports.
// They stay open: connections by them are the group's as long as they last.
func (s *Service) ports() {
	s.listen(-fastPortGap, "", conn.BrokerPort)
	for _, p := range s.routes.Ports() {
		s.Monitoring.SetPortError(p.Group, s.listen(p.Offset, p.Group, conn.FixedPort))
		s.listen(p.Offset-fastPortGap, p.Group, conn.FixedPort)
	}
}

// BrokerPorts returns the ports beside the broker port that a load balancer must forward.
func (f *Front) BrokerPorts() []protocol.BrokerPort { return withFastPorts(f.routes.FixedPorts()) }

// PlannedBrokerPorts returns the BrokerPorts of a cluster that has only the brokers of the given nodes.
func PlannedBrokerPorts(nodes []core.NodeID) []protocol.BrokerPort {
	return withFastPorts(nameserver.PlannedPorts(nodes, defaultPortStep))
}

func withFastPorts(ports []nameserver.Port) []protocol.BrokerPort {
	all := []protocol.BrokerPort{{Offset: -fastPortGap}}
	for _, p := range ports {
		all = append(all, protocol.BrokerPort{Broker: p.Group, Home: p.Home, Offset: p.Offset},
			protocol.BrokerPort{Broker: p.Group, Home: p.Home, Offset: p.Offset - fastPortGap})
	}
	return all
}

func (s *Service) run() {
	for {
		select {
		case <-s.stop:
			return
		case <-ticks.Next():
		}
		s.Tick(s.l.Clock())
		if s.l.Broker != nil {
			s.ports()
		}
	}
}

// Shutdown stops accepting, ends all connections and waits for everything.
func (s *Service) Shutdown(ctx context.Context) error {
	close(s.stop)
	s.ended.Wait()
	if s.tells != nil {
		s.tells.Close(ctx)
	}
	s.mu.Lock()
	servers := s.servers
	s.mu.Unlock()
	errs := make([]error, len(servers))
	var wait sync.WaitGroup
	for i, one := range servers {
		wait.Go(func() { errs[i] = one.Shutdown(ctx) }) // waited for below
	}
	wait.Wait()
	s.Close()
	return errors.Join(errs...)
}
