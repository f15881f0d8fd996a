package server

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"

	"github.com/spf13/pflag"

	"trine/internal/admin"
	"trine/internal/core"
	"trine/internal/node"
	"trine/internal/protocol"
	kafka "trine/internal/protocol/kafka/setup"
	"trine/internal/protocol/rocketmq"
)

// plannedListeners returns what GET /listeners will report once all nodes run with the settings in a node's
// configuration file and in the environment. Each peer is assumed to advertise the host under which the file lists it.
func plannedListeners(file string) ([]admin.NodeListeners, error) {
	c, err := effective(file, pflag.NewFlagSet("", pflag.ContinueOnError))
	if err != nil {
		return nil, err
	}
	if c.alone() || c.witness() {
		return nil, fmt.Errorf("%s does not have the role %s: specify the file of a node that serves clients", file, roleNode)
	}
	peers, err := c.peers()
	// The full check reads files with secrets, which a load balancer should not have.
	if err = cmp.Or(err, of[*kafka.Settings](&c).Check(c.about()), c.checkProxies(), c.checkLoadBalancer()); err != nil {
		return nil, err
	}
	if _, err := c.anonymousFrom(); err != nil {
		return nil, err
	}
	links := map[core.NodeID]string{core.NodeID(c.Node): c.linkAddress()}
	maps.Copy(links, peers)
	ids := slices.Sorted(maps.Keys(links))
	host := &protocol.Host{BrokerPorts: func() []protocol.BrokerPort { return rocketmq.PlannedBrokerPorts(ids) }}
	var all []admin.NodeListeners
	for _, id := range ids {
		c.Node = int(id)
		c.Advertise, _, _ = net.SplitHostPort(links[id]) // the generator rejects a node without a host
		addresses, opened := c.addresses(), map[string]bool{}
		addresses[node.LinkAddress] = links[id]
		for _, l := range c.listeners() {
			if l.Optional && *l.At != off { // whether its port is free on this machine says nothing about the node's
				opened[l.Flag] = true
				addresses[cmp.Or(l.Key, l.Flag)] = cmp.Or(l.Told, c.about().Told(*l.At))
			}
		}
		all = append(all, admin.NodeListeners{Node: id, Addresses: addresses, Settings: c.listenerSettings(host, opened)()})
	}
	return all, nil
}
