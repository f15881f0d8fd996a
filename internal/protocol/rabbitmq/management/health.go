package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/pcre"
)

// healthAPI has the handlers for health checks.
type healthAPI struct{ *Server }

func (s healthAPI) routes() []route {
	return []route{
		{"GET", "health/checks/alarms", managers, false, s.alarms},
		{"GET", "health/checks/local-alarms", managers, false, s.alarms},
		{"GET", "health/checks/virtual-hosts", managers, false, s.hasMajority},
		{"GET", "health/checks/port-listener/*", managers, false, s.portListener},
		{"GET", "health/checks/protocol-listener/*", managers, false, s.protocolListener},
		{"GET", "health/checks/node-is-quorum-critical", managers, false, s.quorumCritical},
		{"GET", "health/checks/node-is-mirror-sync-critical", managers, false, s.mirrorCritical},
		{"GET", "health/checks/certificate-expiration/*/*", managers, false, s.certificates},
		{"GET", "health/checks/is-in-service", managers, false, s.inService},
		{"GET", "health/checks/ready-to-serve-clients", managers, false, s.readyToServe},
		{"GET", "health/checks/below-node-connection-limit", managers, false, s.belowLimit},
		{"GET", "health/checks/reached-target-cluster-size", managers, false, s.targetSize},
		{"GET", "health/checks/metadata-store/initialized", managers, false, s.hasMajority},
		{"GET", "health/checks/metadata-store/initialized/with-data", managers, false, s.hasData},
		{"GET", "health/checks/quorum-queues-without-elected-leaders/all-vhosts", managers, false,
			s.leaderless},
		{"GET", "health/checks/quorum-queues-without-elected-leaders/all-vhosts/pattern/*", managers, false,
			s.leaderless},
		{"GET", "health/checks/quorum-queues-without-elected-leaders/vhost/*", managers, false,
			s.leaderless},
		{"GET", "health/checks/quorum-queues-without-elected-leaders/vhost/*/pattern/*", managers, false,
			s.leaderless},
		{"GET", "healthchecks/node", managers, false, s.hasMajority},
		{"GET", "healthchecks/node/*", managers, false, s.namedNode},
		{"GET", "aliveness-test/*", managers, true, unplanned(s.aliveness)},
	}
}

func well() (any, error) { return object{"status": "ok"}, nil }

// ill answers 503, as load balancers expect it.
func ill(reason string, more object) (any, error) {
	o := object{"status": "failed", "reason": reason}
	maps.Copy(o, more)
	return nil, &apijson.Error{Status: http.StatusServiceUnavailable, Body: o}
}

// alarms reports nodes that are short of disk space or memory: all nodes, or for local-alarms only this one.
func (s healthAPI) alarms(c *call) (any, error) {
	wholeCluster := c.arg(2) == "alarms"
	short := map[core.NodeID]bool{s.f.Core().Self().Node: s.o.Short()}
	if wholeCluster {
		for _, p := range s.gather(c, "alarms") {
			short[p.Node] = p.MemoryAlarm
		}
	}
	all := []object{}
	for _, n := range s.f.Core().Cluster().Nodes() {
		if n.Cramped && n.Alive && (n.Self || wholeCluster) {
			all = append(all, object{"node": topology.NodeName(n.Node), "resource": "disk"})
		}
		if short[n.Node] {
			all = append(all, object{"node": topology.NodeName(n.Node), "resource": "memory"})
		}
	}
	if len(all) == 0 {
		return well()
	}
	where := "on node " + topology.NodeName(s.f.Core().Self().Node)
	if wholeCluster {
		where = "in the cluster"
	}
	return ill("There are alarms in effect "+where, object{"alarms": all})
}

// hasMajority fails on a node that cannot reach a majority, which serves little.
func (s healthAPI) hasMajority(c *call) (any, error) {
	if err := front.Refresh(c.Context(), s.f.Core().Cluster()); err != nil {
		return ill("this node cannot reach a majority of the cluster", nil)
	}
	return well()
}

// drained reports whether a node is in what RabbitMQ calls maintenance mode.
func drained(n *core.NodeInfo) bool { return n.Draining || n.Leaving }

func (s healthAPI) inService(c *call) (any, error) {
	for _, n := range s.f.Core().Cluster().Nodes() {
		if n.Self && drained(&n) {
			return ill("this node is being drained or is shutting down", nil)
		}
	}
	return s.hasMajority(c)
}

func (s healthAPI) readyToServe(c *call) (any, error) {
	if _, err := s.belowLimit(c); err != nil {
		return nil, err
	}
	return s.inService(c)
}

func (s healthAPI) hasData(c *call) (any, error) {
	if _, err := s.hasMajority(c); err != nil {
		return nil, err
	}
	if len(s.f.View().Hosts()) == 0 {
		return ill("the cluster has no virtual hosts", nil)
	}
	return well()
}

func (s healthAPI) namedNode(c *call) (any, error) {
	switch n := s.ops.NodeNamed(c.arg(2)); {
	case n == nil:
		return nil, apijson.ErrNotFound
	case !n.Reachable():
		return ill("node "+c.arg(2)+" is down or unreachable", nil)
	}
	return s.hasMajority(c)
}

func (s healthAPI) own() []listener {
	self := s.f.Core().Self().Node
	return slices.DeleteFunc(overviewAPI(s).allListeners(), func(l listener) bool { return l.node != self })
}

func (s healthAPI) portListener(c *call) (any, error) {
	port, err := strconv.Atoi(c.arg(3))
	if err != nil {
		return nil, apijson.Bad("Invalid port")
	}
	ports := []int{}
	for _, l := range s.own() {
		ports = append(ports, l.port)
	}
	if slices.Contains(ports, port) {
		return object{"status": "ok", "port": port}, nil
	}
	return ill("No active listener", object{"missing": port, "ports": ports})
}

// sameProtocol are names that mean the same listener.
var sameProtocol = map[string]string{"amqp091": "amqp", "amqp0.9.1": "amqp", "amqp-0-9-1": "amqp",
	"amqp0-9-1": "amqp", "amqp0_9_1": "amqp", "amqp10": "amqp", "amqp1.0": "amqp", "amqp1-0": "amqp", "amqp1_0": "amqp",
	"distribution": "clustering", "management": "http", "mqtt3.1": "mqtt", "mqtt3.1.1": "mqtt", "mqtt31": "mqtt",
	"mqtt311": "mqtt", "mqtt5": "mqtt", "stomp1.0": "stomp", "stomp1.1": "stomp", "stomp1.2": "stomp"}

func (s healthAPI) protocolListener(c *call) (any, error) {
	have := []string{}
	for _, l := range s.own() {
		have = append(have, l.protocol)
	}
	for p := range strings.SplitSeq(strings.ToLower(c.arg(3)), ",") {
		if !slices.Contains(have, ListenerProtocol(cmp.Or(sameProtocol[p], p))) {
			return ill("No active listener", object{"missing": c.arg(3), "protocols": have})
		}
	}
	return object{"status": "ok", "protocol": c.arg(3)}, nil
}

// surveys returns a function that returns the survey of a stream's leader.
func (s healthAPI) surveys(c *call) func(*core.Stream) *core.Survey {
	if s.o.Survey != nil {
		if all, err := s.o.Survey(); err == nil {
			return all.Leaders(c.Context())
		}
	}
	return func(*core.Stream) *core.Survey { return &core.Survey{Leads: true} }
}

// critical returns the queues of some kinds that have a replica here, and for which the forecast
// without this node is bad.
func (s healthAPI) critical(c *call, bad func(forecast.Forecast) bool, kinds ...string) []object {
	leader := s.surveys(c)
	self, seen := []core.NodeID{s.f.Core().Self().Node}, forecast.NewSurveyedOutlook(s.f.Core().Cluster().Nodes(), leader)
	all := []object{}
	for _, q := range s.f.View().Queues("") {
		here := slices.ContainsFunc(q.Stream.Members, func(m core.Member) bool { return m.Node == self[0] })
		if here && slices.Contains(kinds, q.Kind) && bad(seen.Forecast(q.Stream, leader(q.Stream), self)) {
			all = append(all, object{"name": q.Name, "virtual_host": q.VHost, "type": q.Declared,
				"readable_name": "queue '" + q.Name + "' in vhost '" + q.VHost + "'"})
		}
	}
	return all
}

func (s healthAPI) quorumCritical(c *call) (any, error) {
	if len(s.f.Core().Cluster().Nodes()) == 1 {
		return object{"status": "ok", "reason": "single node cluster"}, nil
	}
	qs := s.critical(c, func(f forecast.Forecast) bool { return f.Service < forecast.Serving || f.Unknown }, topology.Quorum, topology.Stream)
	if s.criticalForMetadata(c) {
		qs = append(qs, object{"name": "rabbitmq_metadata", "virtual_host": "(not applicable)", "type": "process",
			"readable_name": "cluster metadata"})
	}
	if len(qs) == 0 {
		return well()
	}
	return ill("There are quorum queues that would lose their quorum if the target node is shut down",
		object{"queues": qs})
}

// criticalForMetadata reports whether the cluster metadata would have no majority without this node.
func (s healthAPI) criticalForMetadata(c *call) bool {
	surveys := s.surveys(c)
	nodes := s.f.Core().Cluster().Nodes()
	for _, n := range nodes {
		if n.Self && n.Voter {
			o := forecast.NewSurveyedOutlook(nodes, surveys)
			return o.Metadata().Unknown || !o.MetadataCommits([]core.NodeID{n.Node})
		}
	}
	return false
}

func (s healthAPI) mirrorCritical(c *call) (any, error) {
	if len(s.f.Core().Cluster().Nodes()) == 1 {
		return object{"status": "ok", "reason": "single node cluster"}, nil
	}
	qs := s.critical(c, func(f forecast.Forecast) bool { return f.Loses > forecast.LosesNothing }, "mirrored")
	if len(qs) == 0 {
		return well()
	}
	return ill("There are classic mirrored queues without online synchronised mirrors",
		object{"queues": qs})
}

func (s healthAPI) belowLimit(*call) (any, error) {
	open, limit := s.f.ConnectionUsage()
	o := object{"limit": "infinity", "connections": open}
	if limit >= 0 {
		if o["limit"] = limit; open >= limit {
			return ill("node connection limit is reached", o)
		}
	}
	o["status"] = "ok"
	return o, nil
}

// targetSize fails while a member of the cluster is down: the target is the number of members.
func (s healthAPI) targetSize(*call) (any, error) {
	online, target := 0, 0
	for _, n := range s.f.Core().Cluster().Nodes() {
		if target++; n.Reachable() {
			online++
		}
	}
	o := object{"cluster_size": online, "target_cluster_size_hint": target, "online": online, "target": target}
	if online < target {
		return ill(fmt.Sprintf("target cluster size not reached: %d of %d nodes are online", online, target), o)
	}
	o["status"] = "ok"
	return o, nil
}

// leaderless finds quorum queues that nobody leads.
func (s healthAPI) leaderless(c *call) (any, error) {
	host, pattern := "", ".*"
	for i, p := range c.path {
		switch {
		case p == "vhost" && i == 3:
			host = c.arg(i + 1)
		case p == "pattern":
			pattern = c.arg(i + 1)
		}
	}
	re, err := pcre.Compile(pattern)
	if err != nil {
		return nil, apijson.Bad("Invalid pattern: " + pattern)
	}
	if host != "" && !s.f.View().HasHost(host) {
		return nil, apijson.ErrNotFound
	}
	seen, qs := s.outlook(), []object{}
	for _, q := range s.f.View().Queues(host) {
		if q.Kind == topology.Quorum && re.MatchString(q.Name) && seen.Service(q.Stream) != forecast.Serving {
			qs = append(qs, object{"name": q.Name, "virtual_host": q.VHost, "type": "quorum",
				"readable_name": "queue '" + q.Name + "' in vhost '" + q.VHost + "'"})
		}
	}
	if len(qs) == 0 {
		return well()
	}
	return ill("Detected quorum queues without an elected leader", object{"queues": qs})
}

// alivenessQueue is what the test sends one message through.
const alivenessQueue = "aliveness-test"

func (s healthAPI) aliveness(c *call) (any, error) {
	ctx, cancel := context.WithTimeout(c.Context(), operations.Timeout)
	defer cancel()
	v, err := front.WithMajority(ctx, s.f.Core().Cluster(), func(ctx context.Context) (any, error) { return s.roundTrip(ctx, c) })
	if front.IsAlone(err) || errors.Is(err, context.DeadlineExceeded) {
		return ill("the test message was not delivered: "+err.Error(), nil)
	}
	return v, err
}

// roundTrip publishes a message to alivenessQueue and gets it back.
func (s healthAPI) roundTrip(ctx context.Context, c *call) (any, error) {
	d := amqp091.OpenLocal(s.f, c.Principal, c.arg(1), c.info())
	defer d.Close()
	if _, err := d.Call(ctx, &wire.QueueDeclare{Queue: alivenessQueue}); err != nil {
		return nil, fromChannel(err)
	}
	if _, err := d.Publish(ctx, "", alivenessQueue, wire.NoProperties, []byte("test_message")); err != nil {
		if core.KindOf(err) == core.Refused {
			return ill("the test message was rejected", nil)
		}
		return nil, fromChannel(err)
	}
	m, err := d.Get(ctx, alivenessQueue, true)
	switch {
	case err != nil:
		return nil, fromChannel(err)
	case m == nil:
		return ill("aliveness-test queue is empty", nil)
	}
	return well()
}
