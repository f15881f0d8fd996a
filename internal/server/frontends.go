package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"trine/internal/admin"
	"trine/internal/backup"
	"trine/internal/cli/term"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol"
	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth"
	"trine/internal/service/counters"
	"trine/internal/service/links"
	"trine/internal/service/monitor"
)

// memberMax is how long the front ends wait for the node to be seen as a member by
// its own catalog. Later they serve what needs no majority.
const memberMax = 5 * time.Second

// addresses are what the other nodes are told of the listeners.
func (c *config) addresses() map[string]string {
	as := map[string]string{}
	if c.LoadBalancer != "" {
		as[front.LoadBalancerKey] = c.LoadBalancer
	}
	if c.HTTP.Listen != off {
		as[admin.Name] = c.about().Told(c.HTTP.Listen)
	}
	if c.HTTP.ListenTLS != off {
		as[admin.NameTLS] = c.about().Told(c.HTTP.ListenTLS)
	}
	for _, p := range c.protocols {
		for _, l := range p.Listeners(c.about()) {
			// An optional listener is skipped if its port is in use, and clients must not be sent there.
			if l.Key != "" && *l.At != off && (!l.Optional || bound(byNumber(*l.At)) == nil) {
				as[l.Key] = cmp.Or(l.Told, c.about().Told(*l.At))
			}
		}
	}
	return as
}

// serveProtocols opens all clients' listeners that are wanted.
func (s *server) serveProtocols(l *live, memory *limits, forClients *tls.Config) error {
	c, seam := &s.config, s.seam
	policy, err := c.Outbound.Policy(term.ParseSize)
	if err != nil {
		return err
	}
	verifier, stopOAuth, err := s.startOAuth()
	if err != nil {
		return err
	}
	users, err := c.openGate(seam, verifier, s.hashCost, s.log)
	if err != nil {
		stopOAuth()
		return err
	}
	h := &protocol.Host{Node: *c.about(), Release: s.release, Core: seam, Work: seam.Work(), Copying: seam.Copying, Call: seam.Call,
		Disk: func() (total, free int64) { return diskRoom(c.Data) }, Room: c.room,
		Unflushed: func() int64 { return seam.Disk().Unflushed }, Gate: users, Budget: s.budget,
		RequestMax: memory.request, MemoryMax: memory.process, Outbound: policy, Tier: s.tier,
		ClientTLS: forClients, Proxies: c.proxies(), Secured: c.secured(), ClusterID: func() string { return clusterID(seam) },
		Replicas: s.admin.ReplicaSubjects(), Led: monitor.NewLed(seam.Log()), HTTP: s.admin, Clock: seam.Cluster().Now, Log: s.log, Fail: s.fail}
	opened := map[string]bool{}
	h.Listen = func(flag, at string) (net.Listener, error) {
		listener, err := listen(flag, at, s.log)
		opened[flag] = err == nil
		return listener, err
	}
	h.Links = links.NewManager(links.Options{Core: seam, Call: seam.Call, Policy: policy, Budget: s.budget,
		Events: s.admin.Events(), Log: s.log})
	s.host = h
	s.serveLimits()
	s.admin.ServeDiagnostics(c.publicValues())
	s.admin.ServeLinks(h.Links)
	h.Closing(stopOAuth)
	h.Closing(users.Close)
	h.Closing(s.applyReplicas())
	traffic := counters.New()
	h.Activity = traffic.Messages
	s.admin.Count(traffic)
	s.admin.SetWork(h.Work)
	s.admin.LimitMemory(s.budget.Account(), memory.request)
	h.Closing(traffic.Follow(seam))
	h.Closing(socket.RedirectStranded(seam.Cluster(), s.admin.Roster(), h.Clock, s.log))
	s.exposeMetrics(traffic)
	s.serveStandby()
	for i, p := range c.protocols {
		h.Protocol = protocol.All()[i].Protocol
		h.Traffic = traffic.For(h.Protocol)
		h.Live = func(key string, take func(now, next protocol.Settings)) { l.protocol(i, key, take) }
		if err := p.Serve(h); err != nil {
			return err
		}
	}
	s.admin.SetListeners(c.listenerSettings(h, opened))
	ctx, cancel := context.WithCancel(context.Background())
	h.Closing(cancel)
	go users.WarnOfDefaultPassword(ctx) // only now does the gate know whether guest will be replaced
	return nil
}

// acceptsRemoteClients reports whether other machines can reach a listener that accepts logins, directly or through a
// configured proxy.
func (c *config) acceptsRemoteClients() bool {
	proxies, _ := parseNetworks("proxy-protocol-from", c.ProxyProtocolFrom) // checked before
	return len(proxies) > 0 || slices.ContainsFunc(c.listeners(), func(l protocol.Listener) bool {
		hasLogins := l.Flag != "listen" && !strings.HasPrefix(l.Flag, "metrics")
		return hasLogins && *l.At != off && *l.At != "" && !loopback(byNumber(*l.At))
	})
}

// openGate lets the node know its users.
func (c *config) openGate(seam front.Core, verifier *oauth.Verifier, cost auth.HashCost, log *slog.Logger) (*auth.Gate, error) {
	near := []string{}
	for _, p := range c.protocols {
		if u, is := p.(protocol.LoopbackUsers); is {
			near = append(near, u.LoopbackUsers()...)
		}
	}
	from, err := c.anonymousFrom()
	if err != nil {
		return nil, err
	}
	if len(from) > 0 {
		log.Info("anonymous Kafka and RocketMQ clients are allowed (--anonymous-from); they have full access "+
			"except to user and ACL management", "from", c.AnonymousFrom)
	}
	chain, err := c.authChain()
	if err != nil {
		return nil, err
	}
	if d := directoryOf(&chain); d != nil {
		if d.Log = log; d.Insecurity() != "" {
			log.Warn("LDAP connection is not secure", "reason", d.Insecurity())
		}
		for _, warning := range d.Warnings {
			log.Warn("LDAP setting may not have the intended effect", "reason", warning)
		}
	}
	users, err := auth.New(seam.Cluster(), auth.Options{LoopbackUsers: near, Anonymous: from, OAuth: verifier, Chain: chain, Log: log,
		Clock: seam.Cluster().Now, HashCost: cost, RemoteClients: c.acceptsRemoteClients(), AnonymousLikeGuest: c.anonymousLikeGuest()})
	if err != nil {
		return nil, err
	}
	known, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = users.Await(known) // later logins wait for the users themselves
	return users, nil
}

// awaitMember waits until this run shows in the node's own copy of the catalog.
func awaitMember(ctx context.Context, c front.Core, ended <-chan struct{}) {
	ctx, cancel := context.WithTimeout(ctx, memberMax)
	defer cancel()
	for {
		for _, n := range c.Cluster().Nodes() {
			if n.Peer == c.Self() && n.Alive {
				return
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-ended:
			return
		case <-time.After(2 * time.Millisecond):
		}
	}
}

// runLinks starts the links to other clusters. Their drivers must have been registered.
func (s *server) runLinks() {
	s.host.Links.Start()
	s.host.Serving(s.host.Links)
}

// serveBackups answers those who back up and restore.
func (s *server) serveBackups() {
	b := backup.New(s.seam, backup.Options{Release: s.release, Call: s.node.Call, Log: s.log,
		Offsets: s.admin.RestoreOffsets, Budget: s.budget, Survey: s.admin.Survey, Bucket: s.tier.Configured(),
		HasUser: func(name string) bool {
			_, exists := s.host.Gate.Snapshot().Account(name)
			return exists
		}})
	s.host.Closing(b.Close)
	s.admin.Route(b.Routes()...)
	for _, pattern := range b.NodeRoutes() {
		s.admin.Handle(pattern, b)
	}
}
