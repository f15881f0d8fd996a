package management

import (
	"cmp"
	"encoding/json"
	"net"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/operations"
	kinds "trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/stream"
	"trine/internal/protocol/rabbitmq/topology"
)

// overviewAPI has the handlers for the cluster as a whole.
type overviewAPI struct{ *Server }

func (s overviewAPI) routes() []route {
	return []route{
		{"GET", "overview", managers, false, s.overview},
		{"GET", "version", anybody, false, s.version},
		{"GET", "cluster-name", managers, false, s.clusterName},
		{"PUT", "cluster-name", administrators, false, change(s.Server, s.putClusterName)},
		{"GET", "extensions", managers, false, s.extensions},
		{"POST", "rebalance/queues", administrators, false, change(s.Server, s.rebalance)},
	}
}

func (s overviewAPI) overview(c *call) (any, error) {
	rates, err := c.span("msg_rates")
	if err != nil {
		return nil, err
	}
	var total stat
	var churn [churns]stat
	connections, channels, consumers := 0, 0, 0
	for _, p := range s.gather(c, "totals") {
		total.add(&p.Total)
		for i := range churn {
			churn[i].add(&p.Churn[i])
		}
		connections, channels, consumers = connections+p.Connected, channels+p.Opened,
			consumers+p.Consuming
	}
	queues, exchanges := s.f.View().Sizes()
	o := object{"object_totals": object{"connections": connections, "channels": channels,
		"consumers": consumers, "queues": queues, "exchanges": exchanges},
		"queue_totals": s.totals(c, nil), "churn_rates": churnObject(&churn), "message_stats": object{}}
	s.identity(o)
	total.addMessageStats(o, rates, published, outcomes, deliveries)
	if !c.is(monitors) {
		return o, nil
	}
	o["listeners"], o["contexts"] = s.listeners(), contexts(s.allListeners())
	return o, nil
}

func (s overviewAPI) version(*call) (any, error) { return s.f.Version(), nil }

// identity says who answers.
func (s overviewAPI) identity(o object) {
	v := s.f.Version()
	for _, k := range []string{"rabbitmq_version", "management_version", "product_version"} {
		o[k] = v
	}
	o["product_name"], o["cluster_name"] = "RabbitMQ", s.f.ClusterName()
	o["node"] = topology.NodeName(s.f.Core().Self().Node)
	o["rates_mode"], o["exchange_types"] = "basic", exchangeTypes()
	o["erlang_version"], o["erlang_full_version"] = "none", "none: "+s.build
	o["cluster_tags"], o["node_tags"] = s.clusterTags(), object{}
	o["statistics_db_event_queue"], o["disable_stats"], o["enable_queue_totals"] = 0, false, false
	o["is_op_policy_updating_enabled"], o["default_queue_type"] = true, s.f.DefaultQueueType()
	o["sample_retention_policies"] = object{"global": []int{600}, "basic": []int{60},
		"detailed": []int{60}}
}

// clusterTags returns the global parameter cluster_tags.
func (s overviewAPI) clusterTags() object {
	for _, p := range s.f.View().GlobalParameters() {
		var tags object
		if p.Name == "cluster_tags" && json.Unmarshal(p.Value, &tags) == nil && tags != nil {
			return tags
		}
	}
	return object{}
}

func churnObject(churn *[churns]stat) object {
	o := object{}
	for i, name := range churnNames {
		o[name] = churn[i].Counted[0]
		o[name+"_details"] = object{"rate": churn[i].Rates[0]}
	}
	return o
}

// exchangeTypes are those that may be declared.
func exchangeTypes() []object {
	all := []object{}
	for _, t := range kinds.Names() {
		all = append(all, object{"name": t, "description": "AMQP " + t + " exchange", "enabled": true})
	}
	return all
}

// protocols are the names that RabbitMQ has for listeners.
var protocols = map[string]string{"amqp": "amqp", "amqps": "amqp/ssl", "http": "http",
	"https": "https", "link": "clustering", stream.AddressNameTLS: "stream/ssl",
	"mqtts": "mqtt/ssl", "web-mqtt": "http/web-mqtt", "web-mqtts": "https/web-mqtt",
	"stomps": "stomp/ssl", "web-stomp": "http/web-stomp", "web-stomps": "https/web-stomp"}

// ListenerProtocol returns RabbitMQ's name for the listener with a key in core.NodeInfo.Addresses.
func ListenerProtocol(key string) string { return cmp.Or(protocols[key], key) }

// listener is one listener of a node.
type listener struct {
	node     core.NodeID
	protocol string
	host     string
	port     int
}

func (s overviewAPI) allListeners() []listener {
	var all []listener
	for _, n := range s.f.Core().Cluster().Nodes() {
		if !n.Reachable() {
			continue
		}
		for name, at := range n.Addresses {
			if n.Self && s.o.StreamAddress != nil && (name == stream.AddressName || name == stream.AddressNameTLS) {
				at = s.o.StreamAddress(name)
			}
			host, port, err := net.SplitHostPort(at)
			if err != nil {
				continue
			}
			number, _ := strconv.Atoi(port)
			all = append(all, listener{n.Node, ListenerProtocol(name), cmp.Or(host, "::"), number})
		}
	}
	self := s.f.Core().Self().Node
	for _, l := range s.o.TLS { // nodes do not publish all their TLS listeners, so only this node's are known
		host, port, _ := net.SplitHostPort(l.At)
		number, _ := strconv.Atoi(port)
		if l.Protocol != protocols[stream.AddressNameTLS] &&
			!slices.ContainsFunc(all, func(o listener) bool { return o.node == self && o.protocol == l.Protocol && o.port == number }) {
			all = append(all, listener{self, l.Protocol, cmp.Or(host, "::"), number})
		}
	}
	slices.SortFunc(all, func(a, b listener) int {
		return cmp.Or(cmp.Compare(a.node, b.node), strings.Compare(a.protocol, b.protocol),
			cmp.Compare(a.port, b.port))
	})
	return all
}

func (s overviewAPI) listeners() []object {
	all := []object{}
	for _, l := range s.allListeners() {
		all = append(all, object{"node": topology.NodeName(l.node), "protocol": l.protocol,
			"ip_address": l.host, "port": l.port, "socket_opts": []any{}})
	}
	return all
}

// contexts are where HTTP is answered.
func contexts(listeners []listener) []object {
	all := []object{}
	for _, l := range listeners {
		if l.protocol == "http" || l.protocol == "https" {
			all = append(all, object{"node": topology.NodeName(l.node), "description": "RabbitMQ Management",
				"path": "/", "ip": l.host, "port": strconv.Itoa(l.port), "ssl_opts": []any{}})
		}
	}
	return all
}

func (s overviewAPI) clusterName(*call) (any, error) { return object{"name": s.f.ClusterName()}, nil }

func (s overviewAPI) extensions(*call) (any, error) { return []object{}, nil }

func (s overviewAPI) putClusterName(c *call, _ noQuery) (*operations.Op, error) {
	b, err := c.body("name")
	if err != nil {
		return nil, err
	}
	return operations.SetParameters(c.session, operations.Replace, operations.Parameter{Name: model.ClusterNameKey, Value: apijson.Text(b, "name")})
}

func (s overviewAPI) rebalance(c *call, _ noQuery) (*operations.Op, error) {
	return operations.Rebalance(c.session), nil
}
