package health

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"trine/internal/admin/metrics"
	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/util/background"
	"trine/internal/util/prom"
	"trine/internal/util/uptime"
)

// Metrics returns the metrics about the cluster's health. It takes at most StatusWait.
func (c *Checker) Metrics(ctx context.Context) metrics.Health {
	deadline, summary := uptime.Now().Add(StatusWait(len(c.core.Streams().List("")))), c.StartSummary()
	said, self := c.leaders(ctx), c.core.Self().Node
	nodes, streams := c.heard(said), c.core.Streams().List("")
	o := said.outlook(nodes)
	h := metrics.Health{Serving: one(o.Majority()), Nodes: len(nodes), Streams: len(streams)}
	countNodes(&h, nodes, self, front.Time(c.core.Cluster()))
	countClocks(&h, nodes, c.core.Cluster().Now())
	countLeaders(&h, o, streams, self)
	countPromises(&h, nodes, streams, said)
	countRepairs(&h.Repairs, c.core.Cluster(), nodes, streams)
	for _, b := range c.backends() {
		addSample(&h.AuthBackends, one(b.Error == ""), "backend", b.Name)
		addSample(&h.AuthGroups, len(b.MissingGroups), "backend", b.Name)
	}
	if o.Majority() { // otherwise every forecast is unknown
		countZones(&h, o, streams, said)
	}
	ctx, cancel := context.WithTimeout(ctx, uptime.Until(deadline))
	defer cancel()
	countReasons(&h, summary(ctx, o.Majority()))
	for _, certificate := range c.settingsPart().Certificates {
		addSample(&h.Certificates, int(certificate.Expires/1000), "use", certificate.Use)
	}
	return h
}

// countReasons exports every reason and warning of a report, so that a new check needs no new metric or alert.
func countReasons(h *metrics.Health, report *Report) {
	counts := map[[2]string]int{}
	for _, r := range report.Reasons {
		counts[[2]string{r.Kind, "reason"}] += r.Count
	}
	for _, w := range report.Warnings {
		counts[[2]string{w.Kind, "warning"}] += max(w.Count, 1)
	}
	for _, key := range slices.SortedFunc(maps.Keys(counts), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		addSample(&h.Findings, counts[key], "kind", key[0], "type", key[1])
	}
	h.Verdict, h.LastBackup = slices.Index([]string{OK, Degraded, Critical}, report.Verdict), int(report.LastBackup/1000)
}

func addSample(to *[]metrics.Sample, v int, labels ...string) {
	*to = append(*to, metrics.Sample{Labels: prom.Labels(labels...), Value: v})
}

func countNodes(h *metrics.Health, nodes []core.NodeInfo, self core.NodeID, now time.Time) {
	causes := causesOf(nodes, now)
	for i := range nodes {
		n := &nodes[i]
		h.NodesAlive += one(n.Reachable())
		if !n.Health.Reported {
			continue
		}
		own := causesAt(causes, n.Node)
		for _, kind := range causeKinds {
			addSample(&h.Conditions, one(slices.ContainsFunc(own, func(c Cause) bool { return c.Kind == kind })),
				"condition", kind, "node_id", fmt.Sprint(n.Node))
		}
	}
	for i := range nodes { // links from other nodes appear only while they are broken, to keep the series few
		if id := nodes[i].Node; id != self && !slices.ContainsFunc(causes, func(c Cause) bool { return c.Node == self && c.Peer == id }) &&
			nodes[i].Reachable() {
			addSample(&h.Unreachable, 0, "node_id", fmt.Sprint(self), "peer_id", fmt.Sprint(id))
		}
	}
	for _, c := range causes {
		switch c.Kind {
		case causeUnreachable:
			addSample(&h.Unreachable, 1, "node_id", fmt.Sprint(c.Node), "peer_id", fmt.Sprint(c.Peer))
		case causePacketLoss:
			addSample(&h.LargePacketsLost, 1, "node_id", fmt.Sprint(c.Node), "peer_id", fmt.Sprint(c.Peer))
		}
	}
}

func countLeaders(h *metrics.Health, o *forecast.Outlook, streams []*core.Stream, self core.NodeID) {
	for _, s := range background.All(streams) {
		h.Led += one(s.Leader == self)
		inSync, leads := 0, false
		for _, copied := range s.Members {
			if o.Alive(copied.Disk) {
				inSync += one(copied.InSync)
				leads = leads || copied.Node == s.Leader
			}
		}
		h.WithoutLeader += one(!leads)
		h.BelowMinimum += one(inSync < s.Policy.MinInSync)
	}
}

func countPromises(h *metrics.Health, nodes []core.NodeInfo, streams []*core.Stream, said *told) {
	states := map[sharing.Protocol]*[len(stateNames)]int{}
	for _, p := range interop.All() {
		states[p.Protocol] = new([len(stateNames)]int)
	}
	var all [len(stateNames)]int
	outlookFor, tolerant := outlooks(nodes, said), toleratesFailure(nodes)
	for _, s := range background.All(streams) {
		p := outlookFor(s).Promise(s, said.leader(s))
		h.CopiesMissing += p.Short
		h.InOneZone += one(p.OneZone && p.Now != forecast.Stopped)
		state := standing(&p)
		if state == fine && p.Survives == 0 && tolerant && replicationReduced(s) {
			state = atRisk
		}
		all[state]++
		if of := states[sharing.ObjectOf(s).Protocol]; of != nil {
			of[state]++
		}
	}
	for _, p := range interop.All() {
		for state, n := range states[p.Protocol] {
			addSample(&h.ByState, n, "protocol", string(p.Protocol), "state", stateNames[state])
		}
	}
	h.Down, h.AtRisk, h.Unknown = all[down], all[atRisk], all[notKnown]
}

func countZones(h *metrics.Health, o *forecast.Outlook, streams []*core.Stream, said *told) {
	for _, z := range failureZones(o) {
		n := 0
		for _, s := range background.All(streams) {
			if failsOver(s) || alwaysReplicated(s) {
				f := o.Forecast(s, said.leader(s), z.Nodes)
				n += one(f.Service < forecast.Serving || f.Loses >= forecast.LosesLatest)
			}
		}
		name := strings.ToValidUTF8(z.Name, "?")
		addSample(&h.ZoneStreams, n, "rack", name)
		addSample(&h.ZoneMetadata, one(!o.MetadataCommits(z.Nodes)), "rack", name)
	}
}

// The states of streams that are counted.
const (
	fine = iota
	atRisk
	down
	notKnown
)

var stateNames = [...]string{stateOK, stateAtRisk, stateDown, stateUnknown}

// standing tells how a stream is. One that is as safe as its mode allows is at no risk.
func standing(p *forecast.Promise) int {
	switch {
	case p.Now != forecast.Serving:
		return down
	case p.Survives == 0 && (p.Short > 0 || p.Full > 0):
		return atRisk
	case p.Survives > 0 && uncertain(p):
		return notKnown
	}
	return fine
}
