package stream

import (
	"cmp"
	"net"
	"slices"
	"strconv"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stream/wire"
	"trine/internal/service/auth"
)

// noLeader is the broker reference of a stream that cannot be used.
const noLeader = 0xffff

// endpoint is the address at which a node serves the stream protocol.
type endpoint struct {
	node core.NodeID
	host string
	port int
}

// endpoints returns this node, followed by the other nodes to which the client can be sent. It omits a node that may
// have failed, and one whose host name is unknown because it listens on all addresses and advertises none.
func (c *conn) endpoints() []endpoint {
	info, key := c.w.Info(), AddressName
	if info.TLS != nil {
		key = AddressNameTLS
	}
	nodes := c.server.broker.Core().Cluster().Nodes()
	self := front.SelfIn(nodes)
	own, local := parseEndpoint(self.Node, self.Addresses[key]), parseEndpoint(self.Node, info.Local.String())
	all := []endpoint{{self.Node, cmp.Or(own.host, local.host), cmp.Or(own.port, local.port)}}
	for i := range nodes {
		n := &nodes[i]
		if n.Self || !n.Alive || n.Gone || n.Leaving || front.Suspected(self, n) {
			continue
		}
		if e := parseEndpoint(n.Node, n.Addresses[key]); e.host != "" && e.port != 0 {
			all = append(all, e)
		}
	}
	return all
}

func parseEndpoint(node core.NodeID, address string) endpoint {
	host, portText, _ := net.SplitHostPort(address) // an invalid address has neither
	port, _ := strconv.Atoi(portText)
	return endpoint{node, host, port}
}

// metadata requires some permission on each stream, like a passive declaration, so that other users cannot find out
// whether it exists.
func (r *request) metadata() {
	c, refused, missing := r.conn, make([]bool, 0, len(r.Streams)), false
	checkEach(c.channel, r.Streams, func(name string) error {
		err := c.Rights().MayKnow(auth.Queue, name)
		if acl.IsUndecided(err) {
			return err
		}
		refused, missing = append(refused, err != nil), missing || err == nil && c.stream(name) == nil
		return nil
	}, func(err error) {
		if missing && err == nil {
			c.channel.Sync(func(err error) { r.sendMetadata(refused, err) })
		} else {
			r.sendMetadata(refused, err)
		}
	})
}

// sendMetadata responds from this node's metadata. If that could not be synchronized, unknown streams may exist.
// Streams beyond the end of refused could not be checked.
func (r *request) sendMetadata(refused []bool, syncErr error) {
	c, endpoints := r.conn, r.conn.endpoints()
	r.finish()
	w := c.begin(wire.Metadata | wire.Response).Uint32(r.Correlation).Count(len(endpoints))
	for i, e := range endpoints {
		w = w.Uint16(uint16(i)).Text(e.host).Uint32(uint32(e.port))
	}
	w = w.Count(len(r.Streams))
	for i, name := range r.Streams {
		switch q := c.stream(name); {
		case i >= len(refused):
			w = w.Text(name).Code(wire.StreamNotAvailable).Uint16(noLeader).Count(0)
		case refused[i]:
			w = w.Text(name).Code(wire.AccessRefused).Uint16(noLeader).Count(0)
		case q == nil && syncErr == nil:
			w = w.Text(name).Code(wire.StreamDoesNotExist).Uint16(noLeader).Count(0)
		case q == nil || c.server.broker.Down(q):
			w = w.Text(name).Code(wire.StreamNotAvailable).Uint16(noLeader).Count(0)
		default:
			leader, replicas := c.placement(q, endpoints)
			w = w.Text(name).Code(wire.OK).Uint16(leader).Count(len(replicas))
			for _, replica := range replicas {
				w = w.Uint16(replica)
			}
		}
	}
	c.send(w)
}

// placement returns the indexes of the endpoints for a stream's publishers and consumers. If the leader has no
// endpoint, as during a failover, this node takes its place, because it can forward messages to the next leader.
func (c *conn) placement(q *model.Queue, endpoints []endpoint) (leader uint16, replicas []uint16) {
	s := cmp.Or(c.server.broker.Core().Streams().Lookup(q.Stream.Name), q.Stream)
	leader = uint16(max(slices.IndexFunc(endpoints, func(e endpoint) bool { return e.node == s.Leader }), 0))
	for i, e := range endpoints {
		inSync := slices.ContainsFunc(s.Members, func(m core.Member) bool { return m.Node == e.node && m.InSync })
		if inSync && uint16(i) != leader {
			replicas = append(replicas, uint16(i))
		}
	}
	return leader, replicas
}
