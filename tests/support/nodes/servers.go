package nodes

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"trine/internal/launch"
)

// Servers is a cluster of `trine serve` processes, for tests that need flags or control each process. Cluster.Do and
// Cluster.Stop require `trine dev`, so control the nodes through Nodes instead.
type Servers struct {
	*Cluster
	Nodes launch.Cluster // node n is at index n-1
}

// NewServers prepares a node on each host, but does not start it. Configure returns a node's additional flags, and
// may change its listeners. The cluster has one replica by default, so that a test can choose any mode; see
// UseDefaultReplicas. When the test ends, the nodes are killed, and a failed test shows their logs.
func NewServers(t *testing.T, hosts []string, configure func(*launch.Node) (flags []string)) *Servers {
	t.Helper()
	program := Must(Program())(t)
	s := &Servers{Cluster: &Cluster{Hosts: hosts, Data: t.TempDir()}}
	for i, host := range hosts {
		peers := launch.Peers(i+1, len(hosts), func(n int) string { return launch.Address(hosts[n-1], "listen") })
		node := launch.Node{ID: i + 1, Host: host, Data: s.Node(i + 1), Peers: peers}
		flags := slices.Concat(tierAllFlags, configure(&node))
		p := node.Process(program, flags...)
		p.Env = append(p.Env, launch.Unreplicated)
		watchDisk(p)
		s.Nodes = append(s.Nodes, p)
	}
	t.Cleanup(func() {
		if s.Nodes.Kill(); !t.Failed() {
			return
		}
		t.Logf("warnings and errors of the cluster at %s:\n%s", hosts[0], s.Complaints())
		for i, p := range s.Nodes {
			log := p.Output()
			t.Logf("end of the log of %s:\n%s", hosts[i], log[max(0, len(log)-4000):])
		}
	})
	return s
}

// UseDefaultReplicas starts the cluster without a setting for the number of replicas. Call it before Start.
func (s *Servers) UseDefaultReplicas() {
	for _, p := range s.Nodes {
		p.Env = slices.DeleteFunc(p.Env, func(entry string) bool { return entry == launch.Unreplicated })
	}
}

// Start starts the nodes, waits until all are ready, and sets LongFailureTimeout if there are several.
func (s *Servers) Start(t *testing.T, timeout time.Duration) {
	t.Helper()
	Check(t, s.Nodes.Start())
	Check(t, s.Nodes.WaitReady(t.Context(), timeout))
	Check(t, s.tolerateStalls())
}

// Hosts returns count consecutive addresses. The first one is offset above that of [Host].
func Hosts(offset, count int) []string {
	var hosts []string
	for address := netip.MustParseAddr(Host()); len(hosts) < offset+count; address = address.Next() {
		hosts = append(hosts, address.String())
	}
	return hosts[offset:]
}

// Serve starts a node with the given flags on each host, and waits until all are ready. The nodes end with the test.
func Serve(t *testing.T, timeout time.Duration, hosts []string, flags ...string) launch.Cluster {
	t.Helper()
	s := NewServers(t, hosts, func(*launch.Node) []string { return flags })
	s.Start(t, timeout)
	return s.Nodes
}
