package nodes

import (
	"testing"
	"time"

	"trine/internal/launch"
	"trine/internal/launch/netns"
)

// Networked is a cluster whose nodes run on the hosts of a test network. Cluster.Do and Cluster.Stop require
// `trine dev`, so control the nodes through Nodes instead.
type Networked struct {
	*Cluster
	Network *netns.Network
	Nodes   launch.Cluster // node n is at index n-1
}

// StartNetworked starts a node with the given flags on each host of a new network, and waits until all are ready. The
// nodes and the network end with the test, which needs the build tag full.
func StartNetworked(t *testing.T, config netns.Config, flags ...string) *Networked {
	t.Helper()
	c := NewNetworked(t, config, flags...)
	Check(t, c.Nodes.Start())
	Check(t, c.Nodes.WaitReady(t.Context(), time.Minute))
	return c
}

// NewNetworked is like StartNetworked, but does not start the nodes.
func NewNetworked(t *testing.T, config netns.Config, flags ...string) *Networked {
	t.Helper()
	program, err := Program()
	Check(t, err)
	c := &Networked{Cluster: &Cluster{Data: t.TempDir()}}
	c.Network, err = netns.New(config)
	Check(t, err)
	t.Cleanup(c.Network.Close)
	for _, host := range c.Network.Others() {
		c.Hosts = append(c.Hosts, c.Network.IP(host))
	}
	c.Nodes, err = c.Network.Cluster(program, c.Data, flags...)
	Check(t, err)
	t.Cleanup(func() {
		c.Nodes.Kill()
		if t.Failed() {
			t.Log(c.Complaints())
		}
	})
	return c
}
