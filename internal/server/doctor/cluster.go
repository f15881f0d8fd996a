package doctor

import (
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"trine/internal/admin"
)

const (
	ofClocks = "clocks"
	ofRoles  = "roles"
)

// clocksMax is how far the clocks of two nodes may be apart; Date, by which they are compared, has whole seconds.
const clocksMax = 2 * time.Second

// cluster looks at the other nodes: whether they answer, their clocks, and who votes.
func (e *examination) cluster() {
	for _, n := range slices.Sorted(maps.Keys(e.Peers)) {
		host, port, err := net.SplitHostPort(e.Peers[n])
		if err == nil && n != e.Number {
			if err = e.answers(host, port); err != nil {
				e.warn(ofAddresses, "start it, and let this machine reach that port", "node %d does not answer at %s: %v", n,
					e.Peers[n], err)
				continue
			}
			e.ok(ofAddresses, "node %d answers at %s", n, e.Peers[n])
		}
	}
	if e.running == 0 || e.HTTP == nil {
		return
	}
	var h admin.Health
	if err := e.HTTP.Call(http.MethodGet, "health", nil, nil, &h); err != nil {
		e.warn(ofRoles, "name an administrator with --user", "the node does not say who belongs to its cluster: %v", err)
		return
	}
	if h.Verdict != admin.OK {
		why := make([]string, len(h.Reasons))
		for i, r := range h.Reasons {
			why[i] = r.Because
		}
		e.warn(ofRoles, "trine status says more", "the cluster is %s: %s", h.Verdict, strings.Join(why, "; "))
	}
	e.clocks(h.Nodes)
	e.roles(h.Nodes)
}

// clocks compares this machine's with those of all nodes.
func (e *examination) clocks(nodes []admin.NodeHealth) {
	for i := range nodes {
		n := &nodes[i]
		at := n.Addresses[admin.Name]
		if host, port, err := net.SplitHostPort(at); err != nil || !n.Alive {
			continue
		} else if host == "" {
			if !n.Self {
				continue // it is told to nobody, so nobody knows where it is
			}
			at = net.JoinHostPort("127.0.0.1", port)
		}
		off, err := e.apart("http://" + at + "/livez")
		switch {
		case err != nil:
			e.warn(ofClocks, "let this machine reach its HTTP", "node %d does not say its time: %v", n.Node.Node, err)
		case off > clocksMax || off < -clocksMax:
			e.problem(ofClocks, "have an NTP service, chrony or systemd-timesyncd, set the clocks of all nodes",
				"the clock of node %d is %v off this machine's: messages expire, and are delayed, by it", n.Node.Node, off)
		default:
			e.ok(ofClocks, "the clock of node %d is right", n.Node.Node)
		}
	}
}

// apart returns by how much a node's clock is ahead.
func (e *examination) apart(from string) (time.Duration, error) {
	r, err := http.NewRequestWithContext(e.ctx, http.MethodGet, from, nil)
	if err != nil {
		return 0, err
	}
	client := http.Client{Timeout: dialMax}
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
func (e *examination) roles(nodes []admin.NodeHealth) {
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
		e.ok(ofRoles, "the node is a cluster alone: nothing survives its failure, or that of its disk")
	case voters%2 == 0:
		e.warn(ofRoles, "add a node, or a small one with --roles witness", "%d nodes vote: no more of them may fail than if %d did", voters,
			voters-1)
	case data < voters:
		e.ok(ofRoles, "%d nodes vote, %d of them without messages", voters, voters-data)
	default:
		e.ok(ofRoles, "%d nodes vote", voters)
	}
	if len(releases) > 1 {
		e.warn(ofRoles, "upgrade the others, one after another", "the nodes run different releases: %s",
			strings.Join(slices.Sorted(maps.Keys(releases)), ", "))
	}
}
