package management

import (
	"maps"
	"net/http"
	"strings"

	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/topology"
)

// vhostAPI has the handlers for virtual hosts.
type vhostAPI struct{ *Server }

func (s vhostAPI) routes() []route {
	return []route{
		{"GET", "vhosts", managers, false, s.vhosts},
		{"GET", "vhosts/*", administrators, true, s.vhost},
		{"PUT", "vhosts/*", administrators, false, put(s.Server, s.putVHost)},
		{"DELETE", "vhosts/*", administrators, true, change(s.Server, s.removeVHost)},
		{"POST", "vhosts/*/start/*", administrators, true, change(s.Server, s.startVHost)},
		{"POST", "vhosts/*/deletion/protection", administrators, true, change(s.Server, s.setProtection)},
		{"DELETE", "vhosts/*/deletion/protection", administrators, true, change(s.Server, s.setProtection)},
	}
}

func (s vhostAPI) hostObject(h topology.Host) object {
	state := object{}
	for _, n := range s.f.Core().Cluster().Nodes() {
		if state[topology.NodeName(n.Node)] = "nodedown"; n.Reachable() {
			state[topology.NodeName(n.Node)] = "running"
		}
	}
	return object{"name": h.Name, "tracing": h.Tracing, "description": h.Description,
		"tags": apijson.List(h.Tags), "default_queue_type": s.ops.QueueType(h.HostDoc),
		"metadata": s.ops.VHostMetadata(h.HostDoc), "cluster_state": state, operations.ProtectedKey: h.Protected}
}

func (s vhostAPI) vhosts(c *call) (any, error) {
	all := []object{}
	for _, h := range s.f.View().Hosts() {
		if s.sees(c, h.Name) {
			all = append(all, s.hostObject(h))
		}
	}
	l, err := c.paged()
	if err != nil {
		return nil, err
	}
	rates, err := c.span("msg_rates")
	if err != nil {
		return nil, err
	}
	declared := []string{"name", "tracing", "description", "tags", "default_queue_type", "metadata", "cluster_state", operations.ProtectedKey}
	return l.reply(all, declared, func(all []object) { s.hostFigures(c, all, rates) })
}

func (s vhostAPI) vhost(c *call) (any, error) {
	h, ok := s.f.View().Host(c.arg(1))
	if !ok {
		return nil, apijson.ErrNotFound
	}
	rates, err := c.span("msg_rates")
	if err != nil {
		return nil, err
	}
	o := s.hostObject(h)
	s.hostFigures(c, []object{o}, rates)
	return o, nil
}

// hostFigures adds how many messages virtual hosts have, and what passed through their queues.
func (s vhostAPI) hostFigures(c *call, hosts []object, rates span) {
	passed := statSums{}
	for _, p := range s.gather(c, "queues") {
		for key, st := range p.Queues {
			host, _, _ := strings.Cut(key, "\x00")
			passed.add(host, st)
		}
	}
	for _, o := range hosts {
		name := o["name"].(string)
		maps.Copy(o, s.totals(c, &name))
		passed[name].addMessageStats(o, rates, published, deliveries)
	}
}

func (s vhostAPI) putVHost(c *call, q putQuery) (*operations.Op, error) {
	o, err := c.body()
	if err != nil {
		return nil, err
	}
	v, err := operations.DecodeVHost(c.arg(1), o)
	if err != nil {
		return nil, err
	}
	return operations.PutVHosts(c.session, q.Mode, v)
}

func (s vhostAPI) removeVHost(c *call, _ noQuery) (*operations.Op, error) {
	return operations.DeleteVHost(c.Context(), c.session, c.arg(1))
}

// setProtection enables (POST) or disables (DELETE) a virtual host's protection from deletion.
func (s vhostAPI) setProtection(c *call, _ noQuery) (*operations.Op, error) {
	return operations.PutVHosts(c.session, operations.Alter, operations.VHost{Name: c.arg(1), Protected: new(c.Method == http.MethodPost)})
}

// startVHost has nothing to do, because a virtual host runs on every node.
func (s vhostAPI) startVHost(c *call, _ noQuery) (*operations.Op, error) {
	switch n := s.ops.NodeNamed(c.arg(3)); {
	case n == nil:
		return nil, apijson.ErrNotFound
	case !n.Reachable():
		return nil, apijson.Unavailable("node " + c.arg(3) + " is down or unreachable")
	}
	return new(operations.Op), nil
}
