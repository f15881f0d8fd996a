package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/util/background"
	"trine/internal/util/english"
)

// Look is a line about queues or topics of one kind that are alike.
type Look struct {
	State    string   `json:"state"` // down, read_only, electing, unreachable, at_risk, unknown, single or damaged
	Protocol string   `json:"protocol"`
	Kind     string   `json:"kind"`
	VHost    string   `json:"vhost,omitempty"`
	Count    int      `json:"count"`
	Internal int      `json:"internal,omitempty"` // how many of Count are internal; they are named last
	Names    []string `json:"names"`              // the first of them; of a topic with how many of its parts
	Why      string   `json:"why"`
	Then     string   `json:"then,omitempty"` // what the failure of another node means, where that hurts most
}

// stateSingle is that of what serves, and by its mode does not survive the failure of some node.
const (
	stateSingle      = "single"
	stateDamaged     = "damaged"
	stateUnreachable = "unreachable" // see markDistant
)

// order is that of the lines.
var order = []string{stateDown, stateReadOnly, stateElecting, stateUnreachable, stateDamaged, stateAtRisk, stateUnknown,
	stateSingle, stateOK}

// looks gathers streams into queues and topics.
type looks struct {
	o        *forecast.Outlook
	objects  map[sharing.Object]*object
	list     []*object
	broken   bool // something is down that is to survive a failure
	counts   Counts
	internal Counts   // of the broker's own queues and topics
	tolerant bool     // see toleratesFailure
	reduced  []string // internal streams that are at risk because of replicationReduced

	unable   map[core.NodeID]string // running nodes that cannot store messages, and why
	links    []Cause                // broken ones
	cutOff   map[core.NodeID]bool   // running nodes at either end of a broken or lossy link
	paused   map[core.NodeID]bool   // see Node.NotResponding
	awaited  map[core.NodeID]bool   // by streams that are down
	replaced map[core.NodeID]bool   // these lack a replica that was on their former disk
}

// object is a queue or topic, as its worst part is.
type object struct {
	sharing.Object
	state  string
	parts  int
	groups []partGroup // of the parts that are in that state
}

// partGroup counts the parts of an object that are in its state for the same reason.
type partGroup struct {
	why, then string
	parts     int
}

func newLooks(o *forecast.Outlook, nodes []core.NodeInfo, now time.Time) *looks {
	l := &looks{o: o, objects: map[sharing.Object]*object{}, unable: map[core.NodeID]string{},
		links: joinZoneCuts(brokenLinks(nodes), nodes), awaited: map[core.NodeID]bool{}, replaced: map[core.NodeID]bool{},
		cutOff: map[core.NodeID]bool{}, paused: map[core.NodeID]bool{}, tolerant: toleratesFailure(nodes)}
	for _, link := range append(lossyLinks(nodes), brokenLinks(nodes)...) {
		l.cutOff[link.Node], l.cutOff[link.Peer] = true, true
	}
	for i := range nodes {
		l.paused[nodes[i].Node] = notResponding(&nodes[i], now)
		switch n := &nodes[i]; {
		case n.Health.Disk == core.DiskStalled:
			l.unable[n.Node] = fmt.Sprintf("the disk of node %d is stalled", n.Node)
		case n.Health.Disk == core.DiskFull || n.Cramped:
			l.unable[n.Node] = fmt.Sprintf("the disk of node %d is full", n.Node)
		case n.Health.Isolated:
			l.unable[n.Node] = fmt.Sprintf("node %d is isolated", n.Node)
		}
	}
	return l
}

// add takes one stream.
func (l *looks) add(st *core.Stream, is *Stream) {
	if endsWithFailedNode(st, is) {
		return
	}
	p := is.verdict
	state, why, then := is.Promise.State, "", ""
	switch {
	case is.distant != "":
		state, why = stateUnreachable, is.distant
	case is.damage() != "" && p.Now == forecast.Serving:
		state, why = stateDamaged, is.damage()
	case state == stateAtRisk && p.Full == 0 && l.tolerant && replicationReduced(st):
		why, l.reduced = "its replication was reduced", append(l.reduced, st.Name)
	case state == stateAtRisk && p.Short == 0 && p.Full == 0:
		state, why = stateSingle, "configured without failover"
		if p.MinZones {
			why = fmt.Sprintf("writes require all %d zones of its replicas", st.Policy.MinZones)
		} else if failsOver(st) {
			why = "too few replicas or nodes to tolerate a failure in this mode"
		}
	case state == stateAtRisk:
		why = l.short(is)
	case state == stateUnknown:
		why = l.whyUnknown(is)
	case p.Stalled:
		why = whyStalled(is)
	case state != stateOK:
		why = l.why(st, &p)
	}
	if state == stateAtRisk || state == stateSingle {
		then = after(&p)
	}
	if state == stateDown {
		l.addAwaited(st, &p)
	}
	l.broken = l.broken || state == stateDown && (p.Full > 0 || p.MinZones)
	key := sharing.ObjectOf(st)
	// No setting could replicate these. Streams that a standby link has set aside have no protocol.
	if state == stateSingle && key.Internal && (!l.tolerant || st.Owner.Node != 0 || key.Protocol == "") {
		state = stateOK
	}
	if key.Kind == "queue" && state == stateOK { // it has no other streams, and gets no line
		l.countsOf(key).take(state)
		return
	}
	key.Part = ""
	o := l.object(key)
	o.addPart(state, why, then)
}

// addPart counts a part, unless another one is in a worse state.
func (o *object) addPart(state, why, then string) {
	o.parts++
	if slices.Index(order, state) < slices.Index(order, o.state) {
		o.state, o.groups = state, nil
	}
	if state != o.state || state == stateOK {
		return
	}
	i := slices.IndexFunc(o.groups, func(g partGroup) bool { return g.why == why })
	if i < 0 {
		i, o.groups = len(o.groups), append(o.groups, partGroup{why: why, then: then})
	}
	o.groups[i].parts++
}

// countsOf returns the counts that include a queue or topic.
func (l *looks) countsOf(o sharing.Object) *Counts {
	if o.Internal {
		return &l.internal
	}
	return &l.counts
}

// object returns the entry of a queue or topic, and adds it if it is new.
func (l *looks) object(key sharing.Object) *object {
	if n := len(l.list); n > 0 && l.list[n-1].Object == key { // A topic's partitions usually follow each other.
		return l.list[n-1]
	}
	o := l.objects[key]
	if o == nil {
		o = &object{Object: key, state: stateOK}
		l.objects[key] = o
		l.list = append(l.list, o)
	}
	return o
}

// whyUnknown says which information about a stream is missing.
func (l *looks) whyUnknown(s *Stream) string {
	switch {
	case s.Changing:
		return "a replication mode change is in progress"
	case s.leader == nil || !s.leader.Leads:
		return fmt.Sprintf("the leader, node %d, did not report replica status", s.Leader)
	}
	switch metadata := l.o.Metadata(); {
	case metadata.Unknown:
		return fmt.Sprintf("the metadata leader, node %d, did not report the status of its voters", metadata.Leader)
	case len(metadata.Lagging) > 0:
		return metadataLagsOn(metadata.Lagging)
	}
	return "the health of another node is unknown"
}

// addAwaited records the nodes that a stream waits for.
func (l *looks) addAwaited(st *core.Stream, p *forecast.Promise) {
	for _, n := range p.WaitsFor {
		l.awaited[n] = true
	}
	for _, m := range st.Members {
		if l.o.Replaced(m.Disk) || st.Policy.Raft() && !m.InSync && l.o.Alive(m.Disk) && len(p.WaitsFor) == 0 {
			l.awaited[m.Node], l.replaced[m.Node] = true, true
		}
	}
}

// short says which replicas do not count, and why.
func (l *looks) short(s *Stream) string {
	var away, unreachable, stalled, behind []core.NodeID
	var all []string
	for i := range s.Members {
		switch m := &s.Members[i]; {
		case !m.Alive && l.cutOff[m.Node]:
			unreachable = append(unreachable, m.Node)
		case !m.Alive:
			away = append(away, m.Node)
		case l.unable[m.Node] != "":
			all = append(all, l.unable[m.Node])
		case m.StalledMs > 0:
			stalled = append(stalled, m.Node)
		case m.Damage != "" || m.late():
			behind = append(behind, m.Node)
		}
	}
	missing := s.verdict.Short - len(away) - len(unreachable) - len(stalled) - len(behind) - len(all)
	if len(away) > 0 {
		all = append(all, l.absent(away))
	}
	if len(unreachable) > 0 {
		all = append(all, nodesAre(unreachable, "unreachable"))
	}
	if len(stalled) > 0 {
		all = append(all, noProgressOn(stalled))
	}
	if len(behind) > 0 {
		all = append(all, replicasOn(behind, "is lagging", "are lagging"))
	}
	if missing > 0 {
		all = append(all, fmt.Sprintf("replicas not created yet: %d", missing))
	}
	if s.verdict.OneZone {
		all = append(all, "all in-sync replicas are in one zone")
	}
	switch {
	case len(all) > 0:
	case len(l.links) > 0:
		return l.links[0].Text
	case len(l.o.Metadata().Lagging) > 0:
		return metadataLagsOn(l.o.Metadata().Lagging)
	default:
		return "a metadata voter or a witness is unavailable"
	}
	return strings.Join(all, ", ")
}

// absent returns a text such as "node 2 is down, node 3 is not responding".
func (l *looks) absent(nodes []core.NodeID) string {
	var gone, paused []core.NodeID
	for _, n := range nodes {
		if l.paused[n] {
			paused = append(paused, n)
		} else {
			gone = append(gone, n)
		}
	}
	var texts []string
	if len(gone) > 0 {
		texts = append(texts, nodesAre(gone, "down"))
	}
	if len(paused) > 0 {
		texts = append(texts, nodesAre(paused, notRespondingLabel))
	}
	return strings.Join(texts, ", ")
}

// damage is what a copy lacks for good, as far as no other has it.
func (s *Stream) damage() string {
	for _, m := range s.Members {
		if m.Damage != "" {
			return fmt.Sprintf("node %d: %s", m.Node, m.Damage)
		}
	}
	return ""
}

// why says for whom or what a stream waits.
func (l *looks) why(s *core.Stream, p *forecast.Promise) string {
	switch full := l.o.FullReplicas(s); {
	case p.Now == forecast.Electing:
		return "a leader is being elected"
	case s.NeedsLease() && !l.o.Majority():
		return "the cluster has no quorum"
	case p.Now == forecast.ReadOnly && len(full) == 1:
		return fmt.Sprintf("the disk of node %d is full", full[0])
	case p.Now == forecast.ReadOnly && len(full) > 1:
		return "the disks of " + english.Nodes(full) + " are full"
	case p.Now == forecast.ReadOnly && p.OneZone && s.Policy.MinZones > 1:
		return fmt.Sprintf("all in-sync replicas are in one zone, but writes require %d zones", s.Policy.MinZones)
	case len(p.WaitsFor) == 0:
		return "too few replicas"
	case len(s.Members) == 1 && l.o.Replaced(s.Members[0].Disk):
		return fmt.Sprintf("the only replica was on the replaced disk of node %d", s.Members[0].Node)
	case len(p.WaitsFor) == 1 && l.unable[p.WaitsFor[0]] != "":
		return l.unable[p.WaitsFor[0]]
	case len(s.Members) == 1:
		return fmt.Sprintf("the only replica is on node %d", p.WaitsFor[0])
	case len(p.WaitsFor) > p.Needs:
		return fmt.Sprintf("waiting for %d of %s", p.Needs, english.Nodes(p.WaitsFor))
	}
	return "waiting for " + english.Nodes(p.WaitsFor)
}

// after says what another failure means, where that hurts most.
func after(p *forecast.Promise) string {
	does := "stays available"
	switch p.Next {
	case forecast.Stopped:
		does = "becomes unavailable"
	case forecast.Serving, forecast.Electing:
	case forecast.ReadOnly:
		does = "stays readable, rejects replicated writes"
	}
	return does + [...]string{forecast.LosesNothing: "; no messages are lost",
		forecast.LosesUnknown: "; risk of message loss is unknown",
		forecast.LosesLatest:  "; the latest messages exist only on that node",
		forecast.LosesAll:     "; that node has the only replica"}[p.Loses]
}

// lines gives one for all that are alike, with so many names at the most.
func (l *looks) lines(names int) []Look {
	type alike struct {
		state, kind, host, why, then string
		remnant                      bool
	}
	all, at := []Look{}, map[alike]int{}
	// Only the first names are shown, and users care about their own topics more than about internal ones.
	slices.SortStableFunc(l.list, func(a, b *object) int { return one(a.Internal) - one(b.Internal) })
	for _, o := range background.All(l.list) {
		l.countsOf(o.Object).take(o.state)
		_, remnant := core.ParseRemnant(o.Name)
		for _, g := range o.groups {
			key := alike{o.state, string(o.Protocol) + o.Kind, o.VHost, g.why, g.then, remnant && o.Internal}
			i, known := at[key]
			if !known {
				i = len(all)
				at[key] = i
				all = append(all, Look{State: o.state, Protocol: string(o.Protocol), Kind: o.Kind, VHost: o.VHost,
					Names: []string{}, Why: g.why, Then: g.then})
			}
			all[i].Count++
			all[i].Internal += one(o.Internal)
			if len(all[i].Names) < names {
				all[i].Names = append(all[i].Names, o.named(g.parts))
			}
		}
	}
	slices.SortStableFunc(all, func(a, b Look) int {
		return cmp.Or(cmp.Compare(slices.Index(order, a.State), slices.Index(order, b.State)), cmp.Compare(b.Count, a.Count))
	})
	return all
}

// named gives an object's name, and which share of it is meant.
func (o *object) named(affected int) string {
	parts := "parts"
	if i := interop.Find(o.Protocol); i != nil {
		parts = i.Part + "s"
	}
	switch {
	case o.parts == 1:
		return o.Name
	case o.parts == affected:
		return fmt.Sprintf("%s (%d %s)", o.Name, o.parts, parts)
	}
	return fmt.Sprintf("%s (%d of %d %s)", o.Name, affected, o.parts, parts)
}

// take counts an object.
func (c *Counts) take(state string) {
	c.All++
	switch state {
	case stateOK:
		c.Survive++
	case stateSingle:
		c.Single++
	case stateAtRisk:
		c.AtRisk++
	case stateReadOnly:
		c.ReadOnly++
	case stateDown, stateElecting:
		c.Down++
	case stateUnreachable:
		c.Unreachable++
	case stateDamaged:
		c.Damaged++
	case stateUnknown:
		c.Unknown++
	}
}

// endsWithFailedNode reports whether an internal stream serves only the node that stores it, and that node is down or
// does not respond. The stream is deleted when the node is declared failed, so its loss is not a separate problem.
func endsWithFailedNode(st *core.Stream, is *Stream) bool {
	return len(is.Members) == 1 && is.Members[0].Node == st.Owner.Node && (is.distant != "" || !is.Members[0].Alive) &&
		sharing.ObjectOf(st).Internal
}
