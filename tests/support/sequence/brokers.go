package sequence

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"trine/internal/launch"
	"trine/tests/support/nodes"
)

// Offsets of Trine's addresses from that of the test. The real brokers use lower ones.
const referenceHost, trineHost, clusterHosts = 100, 101, 110

const startTimeout = 2 * time.Minute

// newServers prepares the nodes of a Trine cluster.
func (s *Subject) newServers(t *testing.T, hosts []string, flags ...string) *nodes.Servers {
	return nodes.NewServers(t, hosts, func(n *launch.Node) []string {
		n.Enable = s.Listeners
		return slices.Concat(s.Flags, flags)
	})
}

// startNode starts a single node. An empty program means the build under test.
func (s *Subject) startNode(t *testing.T, offset int, program string) Broker {
	servers := s.newServers(t, nodes.Hosts(offset, 1))
	servers.Nodes[0].Program = cmp.Or(program, servers.Nodes[0].Program)
	servers.Start(t, startTimeout)
	return Broker{Hosts: servers.Hosts}
}

// StartPeer starts a real broker with its script in bench/peers, and ends it with the test. The arguments follow the
// script's command "start". The broker must be installed, and gets a directory of its own for its data.
func StartPeer(t *testing.T, name string, args ...string) {
	t.Helper()
	installation := filepath.Join(cmp.Or(os.Getenv("PEERS_DIR"), "/tmp/trine-peers"), name)
	dir := t.TempDir()
	nodes.Check(t, os.Mkdir(filepath.Join(dir, name), 0o755))
	for _, pattern := range []string{"lib*", "conda-*", "bookworm", "trixie", "sid"} {
		for _, path := range nodes.Must(filepath.Glob(filepath.Join(installation, pattern)))(t) {
			nodes.Check(t, os.Symlink(path, filepath.Join(dir, name, filepath.Base(path))))
		}
	}
	run := func(args ...string) {
		cmd := exec.Command(filepath.Join(repository(t), "bench/peers", name, name), args...)
		cmd.Env = append(os.Environ(), "PEERS_DIR="+dir)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s %v: %v: %s", name, args, err, out)
		}
	}
	t.Cleanup(func() {
		if name == "rocketmq" {
			run("stop")
		} else {
			run("clean")
		}
	})
	run(append([]string{"start"}, args...)...)
}
