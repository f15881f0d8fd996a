package doctor

import (
	"cmp"
	"crypto/tls"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"trine/internal/admin"
	"trine/internal/admin/health"
	"trine/internal/cli/term"
)

const (
	ofClocks = "clocks"
	ofRoles  = "roles"
)

// clocksMax is how far the clocks of two nodes may be apart; Date, by which they are compared, has whole seconds.
const clocksMax = 2 * time.Second

// waitsForPeers reports whether the node runs, but has not formed or joined its cluster yet.
func (e *examination) waitsForPeers() bool {
	if e.HTTP == nil || len(e.Peers) == 0 {
		return false
	}
	err := e.HTTP.Call(http.MethodGet, "health", nil, nil, nil)
	return err != nil && strings.Contains(err.Error(), "is waiting for its peers")
}

// serving reports whether the node should have opened all its ports.
func (e *examination) serving() bool { return e.running != 0 && !e.waiting }

// cluster looks at the other nodes: whether they answer, the paths to them, their clocks, and who votes.
func (e *examination) cluster() {
	defer e.largePackets(e.peers)
	for _, n := range slices.Sorted(maps.Keys(e.Peers)) {
		host, port, err := net.SplitHostPort(e.Peers[n])
		if err == nil && n != e.Number {
			if err = e.answers(host, port); err != nil {
				e.warn(ofAddresses, "make sure that the unreachable node is running, and check the firewall", "node %d is unreachable at %s: %v", n,
					e.Peers[n], err)
				continue
			}
			e.ok(ofAddresses, "node %d is reachable at %s", n, e.Peers[n])
			e.peers[n] = e.Peers[n]
		}
	}
	if e.waiting {
		e.warn(ofRoles, "start the other nodes; if they are running, the log of this node shows why it cannot join them",
			"the node is waiting for its peers, and does not serve clients yet")
	}
	if !e.serving() {
		return
	}
	if e.HTTP == nil {
		e.warn(ofRoles, "run trine doctor on a node that has --http or --https",
			"the cluster status, clocks and default password were not checked, because this node has no HTTP listener")
		return
	}
	var h health.Report
	if err := e.HTTP.Call(http.MethodGet, "health", nil, nil, &h); err != nil {
		e.warn(ofRoles, "specify an administrator with --user", "failed to get the cluster status from the node: %v", err)
		return
	}
	if h.Verdict != health.OK {
		e.warn(ofRoles, "run trine status for details", "the cluster is %s: %s", h.Verdict, summarize(h.Reasons))
	}
	e.members = h.Nodes
	e.peerAddresses(e.peers, h.Nodes)
	e.clocks(h.Nodes)
	e.roles(h.Nodes)
	e.defaultPassword(h.Warnings)
}

// objectStates has the state of the queues and topics that a kind of reason counts. The texts of these reasons
// give only the cause, which other reasons repeat.
var objectStates = map[string]string{
	"down":               "down",
	"leader_unreachable": "unreachable from this node",
	"read_only":          "read-only",
	"one_zone":           "in sync in only one zone",
	"at_risk":            "at risk if another node fails",
	"unknown":            "in an unknown state",
}

// summarize joins the reasons for a verdict into one line.
func summarize(reasons []health.Reason) string {
	var parts []string
	for _, r := range reasons {
		text := r.Because
		if state, ok := objectStates[r.Kind]; ok {
			text = term.Count(r.Count, "queue or topic is", "queues and topics are") + " " + state
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, "; ")
}

// clocks compares this machine's with those of all nodes.
func (e *examination) clocks(nodes []health.NodeHealth) {
	for i := range nodes {
		n := &nodes[i]
		at := cmp.Or(n.Addresses[admin.Name], n.Addresses[admin.NameTLS])
		scheme := "http://"
		if n.Addresses[admin.Name] == "" {
			scheme = "https://"
		}
		if host, port, err := net.SplitHostPort(at); err != nil || !n.Alive {
			continue
		} else if host == "" {
			if !n.Self {
				continue // it is told to nobody, so nobody knows where it is
			}
			at = net.JoinHostPort("127.0.0.1", port)
		}
		off, err := e.apart(scheme + at + "/livez")
		switch {
		case err != nil:
			e.warn(ofClocks, "allow connections from this host to the HTTP port of every node", "failed to read the clock of node %d: %v", n.Node.Node, err)
		case off > clocksMax || off < -clocksMax:
			e.problem(ofClocks, "synchronize the clocks of all nodes with NTP (chrony or systemd-timesyncd)",
				"the clock of node %d differs from this host's by %v", n.Node.Node, off)
		default:
			e.ok(ofClocks, "the clock of node %d is in sync", n.Node.Node)
		}
	}
}

// apart returns by how much a node's clock is ahead.
func (e *examination) apart(from string) (time.Duration, error) {
	r, err := http.NewRequestWithContext(e.ctx, http.MethodGet, from, nil)
	if err != nil {
		return 0, err
	}
	// The request has no credentials, and only the date of the response is read. The certificates have their own check.
	client := http.Client{Timeout: dialMax, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	before := time.Now()
	a, err := client.Do(r)
	if err != nil {
		return 0, err
	}
	a.Body.Close()
	now := before.Add(time.Since(before) / 2)
	said, err := http.ParseTime(a.Header.Get("Date"))
	if err != nil {
		return 0, err
	}
	return said.Add(500 * time.Millisecond).Sub(now).Round(time.Second), nil // its part of a second is not said
}

// roles looks at who votes.
func (e *examination) roles(nodes []health.NodeHealth) {
	voters, data, releases := 0, 0, map[string]bool{}
	for i := range nodes {
		n := &nodes[i]
		if n.Voter {
			voters++
		}
		if !n.Witness {
			data++
		}
		if n.Release != "" {
			releases[n.Release] = true
		}
	}
	switch {
	case len(nodes) == 1:
		e.ok(ofRoles, "single-node cluster: there is no redundancy if the node or its disk fails")
	case voters%2 == 0:
		e.warn(ofRoles, "add a node or a witness (--roles witness)", "%d voters provide no more fault tolerance than %d", voters,
			voters-1)
	case data < voters:
		e.ok(ofRoles, "the cluster has %d voters (witnesses: %d)", voters, voters-data)
	default:
		e.ok(ofRoles, "the cluster has %d voters", voters)
	}
	if len(releases) > 1 {
		e.warn(ofRoles, "upgrade the remaining nodes, one at a time", "the nodes run different releases: %s",
			strings.Join(slices.Sorted(maps.Keys(releases)), ", "))
	}
}
