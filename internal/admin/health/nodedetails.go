package health

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"trine/internal/admin/await"
	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/monitor"
	"trine/internal/util/background"
	"trine/internal/util/uptime"
)

// NodeDetails is what only nodes themselves know: of a node that does not answer nothing is said.
type NodeDetails struct {
	DiskFree   *int64      `json:"disk_free,omitempty"`  // bytes
	DiskTotal  *int64      `json:"disk_total,omitempty"` // likewise
	EventLoops int         `json:"event_loops,omitempty"`
	Behind     *int        `json:"copies_behind,omitempty"` // that lack something for long, or are not in sync
	CatchUp    *CatchingUp `json:"catching_up,omitempty"`   // the same, if there are any
}

// CatchingUp is what a node's copies lack.
type CatchingUp struct {
	Copies  int   `json:"copies"`
	Records int64 `json:"records"` // at least: those that wait in batches count as one each
	Ms      int64 `json:"ms"`      // since the last of them had everything
	// Worst are those that lack most, lateMax at the most.
	Worst []LateCopy `json:"worst,omitempty"`
}

// LateCopy is a copy of a queue, a partition or another stream that lacks something.
type LateCopy struct {
	Protocol sharing.Protocol `json:"protocol,omitempty"`
	Kind     string           `json:"kind,omitempty"`
	VHost    string           `json:"vhost,omitempty"`
	Name     string           `json:"name"`
	Part     string           `json:"part,omitempty"`    // the partition, if it has several
	Records  int64            `json:"records,omitempty"` // omitted if the leader does not know the replica's position
	Ms       int64            `json:"ms"`
}

// lateMax is how many copies a node names that lack something.
const lateMax = 20

func (c *CatchingUp) add(o *CatchingUp) {
	c.Copies, c.Records, c.Ms = c.Copies+o.Copies, c.Records+o.Records, max(c.Ms, o.Ms)
	if len(c.Worst) == lateMax && len(o.Worst) == 1 && o.Worst[0].Records <= c.Worst[lateMax-1].Records {
		return // during an outage, this is called for every stream
	}
	c.Worst = slices.Concat(c.Worst, o.Worst)
	slices.SortStableFunc(c.Worst, func(a, b LateCopy) int { return cmp.Compare(b.Records, a.Records) })
	c.Worst = c.Worst[:min(len(c.Worst), lateMax)]
}

// NodePart is what a node tells another: of itself, and of the copies of streams that it leads.
type NodePart struct {
	DiskFree   int64                 `json:"disk_free"`
	DiskTotal  int64                 `json:"disk_total"`
	EventLoops int                   `json:"event_loops,omitempty"`
	Behind     map[string]CatchingUp `json:"behind"` // by the disk that they are on

	DefaultPassword bool          `json:"default_password,omitempty"` // it is accepted from the network
	Certificates    []Certificate `json:"certificates,omitempty"`
}

// NodePartPath is where nodes ask each other for a NodePart.
const NodePartPath = "/api/trine/v1/nodes/part"

// detailsWait is how long an answer waits for what the other nodes say: who asks often gets it next time.
const detailsWait = 500 * time.Millisecond

// LocalPart returns this node's response to a request for NodePartPath. The parameter replicas=0 omits Behind, which
// requires a survey of every stream that the node leads.
func (c *Checker) LocalPart(ctx context.Context, q url.Values) NodePart {
	p := c.settingsPart()
	if q.Get("replicas") != "0" {
		p.Behind = c.lagging(ctx)
	}
	if c.diskSpace != nil {
		p.DiskTotal, p.DiskFree = c.diskSpace()
	}
	return p
}

// settingsPart returns the fields of this node's NodePart that need no I/O.
func (c *Checker) settingsPart() NodePart {
	p := NodePart{EventLoops: c.eventLoops, DefaultPassword: c.defaultPassword != nil && c.defaultPassword()}
	if c.certificates != nil {
		p.Certificates = c.certificates()
	}
	return p
}

// lagging sums up what copies lack of streams that this node leads.
func (c *Checker) lagging(ctx context.Context) map[string]CatchingUp {
	all, found := map[string]CatchingUp{}, c.core.Streams().List("")
	led, _ := c.surveyLed(ctx, found) // without it, no replica is listed
	for _, s := range background.All(found) {
		if led[s.ID] == nil {
			continue
		}
		for _, replica := range led[s.ID].Copies {
			if !replica.Lagging() {
				continue
			}
			b := behind{hex(replica.Disk), int64(replica.Lag / core.Millisecond), lacking(led[s.ID].Held, replica)}
			is, sum := sharing.ObjectOf(s), all[b.Disk]
			sum.add(&CatchingUp{1, b.Entries, b.Ms, []LateCopy{{is.Protocol, is.Kind, is.VHost, is.Name, is.Part, b.Entries, b.Ms}}})
			all[b.Disk] = sum
		}
	}
	return all
}

// askParts returns a function that asks all nodes for their parts, with the parameters of LocalPart.
func (c *Checker) askParts(q url.Values) func(context.Context) (map[core.NodeID]NodePart, error) {
	path := strings.TrimSuffix(NodePartPath+"?"+q.Encode(), "?")
	return func(ctx context.Context) (map[core.NodeID]NodePart, error) {
		parts, _ := monitor.Gather[NodePart](ctx, c.core.Cluster(), c.nodes, path)
		all := map[core.NodeID]NodePart{c.core.Self().Node: c.LocalPart(ctx, q)}
		for _, p := range parts {
			all[p.Node] = p.V
		}
		return all, nil
	}
}

// startParts starts to get the parts of all nodes. The result waits until detailsWait after the start,
// and returns nil if they have not arrived.
func startParts(ctx context.Context, cached *monitor.Kept[map[core.NodeID]NodePart]) func() map[core.NodeID]NodePart {
	deadline := uptime.Now().Add(detailsWait)
	parts := await.Detach(func(ctx context.Context) (map[core.NodeID]NodePart, error) {
		parts, _, err := cached.Get(ctx)
		return parts, err
	})
	return func() map[core.NodeID]NodePart {
		ctx, cancel := context.WithTimeout(ctx, uptime.Until(deadline))
		defer cancel()
		all, _ := parts.Result(ctx)
		return all
	}
}

// takeRoom sets the size of the node's disk, if the node has reported it.
func (n *Node) takeRoom(parts map[core.NodeID]NodePart) {
	if p, known := parts[n.Node]; known && p.DiskTotal > 0 {
		n.DiskFree, n.DiskTotal = &p.DiskFree, &p.DiskTotal
	}
}

// detail adds to nodes what they know themselves.
func detail(all []Node, parts map[core.NodeID]NodePart) {
	if parts == nil {
		return
	}
	for i := range all {
		n := &all[i]
		n.takeRoom(parts)
		n.EventLoops = parts[n.Node].EventLoops
		if n.State == "removed" {
			continue
		}
		sum := CatchingUp{}
		for _, p := range parts { // each leader tells of its own
			b := p.Behind[n.Disk]
			sum.add(&b)
		}
		n.Behind = &sum.Copies
		if sum.Copies > 0 {
			n.CatchUp = &sum
		}
	}
}
