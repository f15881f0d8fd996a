package protocol

import (
	"net"

	"trine/internal/core"
)

// nodePortStep is the distance between the ports at which a load balancer offers the same listener of consecutive nodes.
const nodePortStep = 100

// NodePort returns the load balancer's port that leads only to one node's listener with the given port.
func NodePort(port int, node core.NodeID) int { return port + nodePortStep*int(node) }

// Balanced is like Told, but has the host of the load balancer if there is one. Use it for the listeners whose clients
// connect to an advertised address.
func (n *Node) Balanced(at string) string {
	_, port, err := net.SplitHostPort(at)
	if err != nil || n.LoadBalancer == "" {
		return n.Told(at)
	}
	return net.JoinHostPort(n.LoadBalancer, port)
}

// BrokerPort is a port that identifies the same RocketMQ broker on every node.
type BrokerPort struct {
	Broker string      `json:"broker"`         // "" stands for the broker of the node that accepts the connection
	Home   core.NodeID `json:"home,omitempty"` // the node that normally serves the broker
	Offset int         `json:"offset"`         // from the port of --broker
}
