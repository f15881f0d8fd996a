package health

import (
	"context"
	"maps"
	"net/url"
	"slices"

	"trine/internal/admin/await"
	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front"
	"trine/internal/front/replicas"
	"trine/internal/service/auth"
	"trine/internal/service/limits"
	"trine/internal/service/links"
	"trine/internal/service/monitor"
	"trine/internal/service/tier"
	"trine/internal/util/background"
	"trine/internal/util/uptime"
)

// Options are the dependencies of a Checker.
type Options struct {
	Core   front.Broker
	Nodes  *auth.Nodes    // sends requests to the other nodes
	Links  *links.Manager // nil on a node without links
	Survey *monitor.Survey

	DiskSpace  func() (total, free int64) // in bytes; nil if unknown
	EventLoops int                        // 0 if unknown
	Tier       func() tier.Status         // nil if unknown

	Backends func() []auth.BackendStatus
	Scanner  Scanner // if nil, Core is asked about each stream, which is much slower

	Certificates    func() []Certificate // nil without TLS
	Limits          *limits.Limiter
	DefaultPassword func() bool // see auth.Gate.ExposesDefaultPassword; nil if unknown

	Subjects *replicas.Registry // may be nil
}

// Scanner reports on all replicas of this node at once.
type Scanner interface {
	// SurveyLed calls each for every stream that the node leads, and then done. The survey is valid only during the call,
	// and the stream may not name its leader.
	SurveyLed(each func(*core.Stream, *core.Survey), done func(error))
	// DamagedStreams returns the streams whose local replicas are damaged, in ascending order.
	DamagedStreams() []core.StreamID
}

// Checker describes the cluster as one node sees it. It is safe for concurrent use.
type Checker struct {
	core       front.Broker
	nodes      *auth.Nodes
	links      *links.Manager
	diskSpace  func() (total, free int64)
	eventLoops int
	survey     *monitor.Survey
	tier       func() tier.Status
	backends   func() []auth.BackendStatus
	scanner    Scanner

	certificates    func() []Certificate
	limits          *limits.Limiter
	defaultPassword func() bool
	subjects        *replicas.Registry

	// Concurrent requests share these results.
	progress monitor.Kept[*told]   // of all replicas, without offsets
	summary  monitor.Kept[*Report] // with one name in each list
	parts    monitor.Kept[map[core.NodeID]NodePart]
	disks    monitor.Kept[map[core.NodeID]NodePart] // without the replicas

	initialSync initialSync
	transfers   transferFailures
}

// NewChecker returns the Checker of a node that has just started to serve.
func NewChecker(o Options) *Checker {
	c := &Checker{core: o.Core, nodes: o.Nodes, links: o.Links, diskSpace: o.DiskSpace, eventLoops: o.EventLoops,
		survey: o.Survey, tier: o.Tier, backends: o.Backends, scanner: o.Scanner, defaultPassword: o.DefaultPassword, subjects: o.Subjects,
		certificates: o.Certificates,
		limits:       o.Limits,
		initialSync:  initialSync{graceStart: uptime.Now(), synced: map[core.StreamID]bool{}}}
	c.transfers.watch(c.core.Cluster())
	c.parts.Ask, c.disks.Ask = c.askParts(url.Values{}), c.askParts(url.Values{"replicas": {"0"}})
	c.progress.Ask = func(ctx context.Context) (*told, error) {
		found := c.core.Streams().List("")
		c.progress.For = progressAge + reportTime(len(found))
		// The result is shared, so it must not depend on the patience of one caller.
		return c.gather(context.WithoutCancel(ctx), url.Values{"progress": {"1"}}, found), nil
	}
	c.summary.For, c.summary.Ask = progressAge, func(ctx context.Context) (*Report, error) {
		statuses, tiers := c.startLinkStatuses(ctx), c.startTierFacts(ctx)
		details := startParts(ctx, &c.disks)
		said := c.leaders(ctx)
		h, _ := c.assess(said, 1, 0)
		if h.electsByOffsets() {
			c.compareOffsets(ctx, &h.Waiting[0])
		}
		c.addTier(ctx, h, said, tiers(), 1)
		h.addLinks(statuses())
		c.addParts(h, details())
		return h, ctx.Err()
	}
	return c
}

// manyStreams is the number of streams from which Check asks for the offsets of replicas only if it needs them.
const manyStreams = 5000

// Check asks all nodes, and returns the cluster's health. If there are at most listUpTo streams, it also describes
// each of them. Each list of queues and topics in the report has at most the given number of names.
func (c *Checker) Check(ctx context.Context, names, listUpTo int) (*Report, []Stream) {
	details, awaitInspection := startParts(ctx, &c.disks), c.survey.StartInspection()
	synced := await.SyncMetadata(ctx, c.core.Cluster())
	statuses, tiers := c.startLinkStatuses(ctx), c.startTierFacts(ctx)
	found, query := c.core.Streams().List(""), url.Values{}
	if len(found) >= manyStreams && len(found) > listUpTo && !anyOutOfSync(found, c.core.Cluster().Nodes()) {
		query.Set("progress", "1")
	}
	said := c.gather(ctx, query, found)
	_, syncErr := synced.Result(ctx)
	awaitInspection(ctx)
	h, all := c.assess(said, names, listUpTo)
	if query.Has("progress") && (h.usesOffsets() || h.Counts.Streams <= listUpTo) {
		said = c.gather(ctx, url.Values{}, c.core.Streams().List(""))
		h, all = c.assess(said, names, listUpTo)
	}
	if syncErr != nil && !h.Old && !hasMetadataLeader(c.heard(said), said) {
		h.noMetadataLeader()
	}
	facts := tiers()
	facts.describeTiers(all)
	c.addTier(ctx, h, said, facts, names)
	h.addLinks(statuses())
	parts := details()
	c.addParts(h, parts)
	for i := range h.Nodes {
		h.Nodes[i].takeRoom(parts)
	}
	return h, all
}

// addParts adds what each node knows only about itself. parts can be nil, and its entry for this node can be outdated.
func (c *Checker) addParts(h *Report, parts map[core.NodeID]NodePart) {
	current := map[core.NodeID]NodePart{}
	maps.Copy(current, parts)
	current[h.Asked] = c.settingsPart()
	h.addDefaultPassword(current)
	h.addCertificates(current)
}

// anyOutOfSync reports whether the metadata shows a running node with a replica that is not in sync.
func anyOutOfSync(streams []*core.Stream, nodes []core.NodeInfo) bool {
	o := forecast.NewOutlook(nodes)
	return background.ContainsFunc(streams, func(st *core.Stream) bool {
		return slices.ContainsFunc(st.Members, func(m core.Member) bool { return !m.InSync && o.Alive(m.Disk) })
	})
}

// usesOffsets reports whether the report has a value that depends on the offsets of replicas: the records that
// a node lacks, or the longest replica of a stranded or waiting stream.
func (h *Report) usesOffsets() bool {
	return len(h.Stranded) > 0 || h.electsByOffsets() || slices.ContainsFunc(h.Nodes, func(n NodeHealth) bool { return n.Behind > 0 })
}

// StartSummary starts to get a recent report with one name in each list, and returns a function that waits for it.
// If the report is late, or contradicts what the caller has found out about the quorum, the function builds one from
// what this node knows. The report is shared and must not be modified.
func (c *Checker) StartSummary() func(ctx context.Context, hasQuorum bool) *Report {
	shared := await.Detach(func(ctx context.Context) (*Report, error) {
		h, _, err := c.summary.Get(ctx)
		return h, err
	})
	progress := await.Detach(func(ctx context.Context) (*told, error) { return c.leaders(ctx), nil })
	return func(ctx context.Context, hasQuorum bool) *Report {
		if h, err := shared.Result(ctx); err == nil && h.Old != hasQuorum {
			return h
		}
		said, _ := progress.Result(ctx) // nil if it is late: the risks are then unknown
		h, _ := c.assess(said, 1, 0)
		if !hasQuorum && !h.Old && said != nil && !hasMetadataLeader(c.heard(said), said) {
			h.noMetadataLeader()
		}
		c.addTier(ctx, h, said, &tierFacts{streams: c.core.Streams().List("")}, 1)
		h.addLinks(c.storedLinks())
		c.addParts(h, nil)
		return h
	}
}

// assess builds a report from the current metadata and from what the nodes reported on their replicas. If there are
// at most listUpTo streams, it also describes each of them.
func (c *Checker) assess(said *told, names, listUpTo int) (h *Report, all []Stream) {
	cluster := c.core.Cluster()
	found, nodes := c.core.Streams().List(""), c.heard(said)
	if len(found) <= listUpTo {
		all = c.describe(found, nodes, said)
	}
	h = sum(cluster.Now(), c.core.Self().Node, nodes, found, said, names)
	h.Asked, h.FailureTimeout = c.core.Self().Node, FailureTimeoutOf(cluster)
	h.Repairs = repairsOf(cluster, nodes, found, front.Time(cluster))
	h.Warnings = append(h.Warnings, rebalancingWarnings(cluster)...)
	h.addWaitingReplicas(cluster)
	h.Warnings = append(h.Warnings, c.transfers.warnings()...)
	h.Warnings = append(h.Warnings, setAsideWarnings(found, said)...)
	for _, w := range append(c.survey.ProtocolWarnings(), c.limits.Warnings()...) {
		h.Warnings = append(h.Warnings, Warning{Kind: w.Kind, Text: w.Text})
	}
	h.addAdvertisedPorts(cluster, nodes)
	h.Warnings = append(h.Warnings, listenerWarnings(nodes)...)
	h.addBackup(monitor.LastBackup(cluster))
	h.Suggestion = c.suggestReplicas(nodes, found)
	h.RecentLoss = recentLoss(c.core, h.At)
	return h, all
}
