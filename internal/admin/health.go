package admin

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"trine/internal/admin/health"
	"trine/internal/admin/metrics"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/httpjson"
	"trine/internal/util/prom"
)

// ready answers GET /readyz: whether the node serves clients and reaches a metadata quorum. With
// ?replicas=in-sync, it must also pass checkStarted. With ?role=primary, the cluster must not be a standby.
// ?drained=ok omits checkDrained. So does ?replicas=in-sync, because a drained node must not block a rolling restart.
// With ?stopping=404, a stopping node answers with that status, which HAProxy can tell from a failure.
func (a *Admin) ready(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	for _, p := range [][2]string{{"replicas", "in-sync"}, {"role", "primary"}, {"drained", "ok"}, {"stopping", "404"}} {
		if name, valid := p[0], p[1]; query.Has(name) && query.Get(name) != valid {
			http.Error(w, fmt.Sprintf("invalid value %s=%q (use %[1]s=%[3]s)", name, query.Get(name), valid), http.StatusBadRequest)
			return
		}
	}
	if query.Has("stopping") && a.ending.Load() {
		http.Error(w, "the node is stopping", http.StatusNotFound)
		return
	}
	if err := a.checkReady(r.Context(), query); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Write([]byte("ready\n"))
}

// Ready returns an error unless the node would pass GET /readyz?drained=ok.
func (a *Admin) Ready(ctx context.Context) error {
	return a.checkReady(ctx, url.Values{"drained": {"ok"}})
}

// checkReady runs the checks of the readiness probe with valid parameters.
func (a *Admin) checkReady(ctx context.Context, query url.Values) error {
	c, err := a.seam()
	if err == nil {
		err = a.checkQuorum(ctx, c.Cluster())
	}
	if err == nil && query.Has("replicas") && !a.started.Load() {
		err = front.Refresh(ctx, c.Cluster()) // outdated metadata may list a replica as in sync
	}
	if err == nil {
		err = a.checkDelays()
	}
	if err == nil {
		err = a.checkRole(query)
	}
	if err == nil && query.Has("replicas") {
		err = a.checkStarted(c)
	} else if err == nil && !query.Has("drained") {
		err = checkDrained(front.SelfIn(c.Cluster().Nodes()))
	}
	return err
}

// leaseGrace is how long a node stays ready without a lease. It outlasts the election of a metadata leader.
const leaseGrace = 5 * time.Second

// checkQuorum returns an error if the node is not in contact with a metadata quorum. It answers from local state,
// because a load balancer would drop the healthy nodes if their probes waited for a failed metadata leader. Only a node
// that has started or lost contact waits, once, until its metadata is current.
func (a *Admin) checkQuorum(ctx context.Context, c front.Cluster) error {
	self := front.SelfIn(c.Nodes())
	if self.Health.Isolated {
		a.synced.Store(false)
		return fmt.Errorf("node %d cannot reach a majority of the cluster; see trine status", self.Node)
	}
	if !self.Alive || self.Doubted && int64(c.Now().Wall-self.Since) > leaseGrace.Milliseconds() {
		a.synced.Store(false)
	}
	if a.synced.Load() {
		return nil
	}
	err := front.Refresh(ctx, c)
	if err == nil {
		a.synced.Store(true)
	}
	return err
}

// DelayReadiness makes the readiness probe fail with the given reason until done is called.
func (a *Admin) DelayReadiness(reason error) (done func()) {
	a.awaited.Store(&reason, nil)
	return func() { a.awaited.Delete(&reason) }
}

// checkDelays returns the reason of a call of DelayReadiness that is still in effect.
func (a *Admin) checkDelays() error {
	for reason := range a.awaited.Range {
		return *reason.(*error)
	}
	return nil
}

// SetScanner sets the source of reports on all replicas of this node. Call it before Begin.
func (a *Admin) SetScanner(s health.Scanner) { a.scanner = s }

// SetConnected sets the function that reports whether this node has a link to another one. Call it before Begin.
func (a *Admin) SetConnected(connected func(core.NodeID) bool) { a.connected = connected }

// checkStarted returns an error until the node is connected to all running nodes and its replicas have caught up, so
// that another node may stop. The result then stays: a broken link must not take both its ends out of a load balancer.
func (a *Admin) checkStarted(c *side) error {
	if a.started.Load() {
		return nil
	}
	for _, n := range c.Cluster().Nodes() {
		if n.Alive && !n.Self && (n.Silent || a.connected != nil && !a.connected(n.Node)) {
			return fmt.Errorf("node %d is not connected to node %d; see trine status", c.Self().Node, n.Node)
		}
	}
	err := c.health.AwaitInitialSync()
	if err == nil {
		a.started.Store(true)
	}
	return err
}

// checkDrained returns an error if a node refuses clients because it is drained. Only MQTT clients are refused.
func checkDrained(self *core.NodeInfo) error {
	for _, listener := range []string{"mqtt", "mqtts", "web-mqtt", "web-mqtts"} {
		if _, listens := self.Addresses[listener]; listens && self.Draining {
			return fmt.Errorf("node %d is drained and refuses MQTT clients; to cancel the drain: trine node undrain %[1]d", self.Node)
		}
	}
	return nil
}

type healthQuery struct {
	Names       int     `query:"names" minimum:"1" doc:"the most names in each entry of look (default 5)"`
	Streams     *string `query:"streams" empty:"ok" doc:"also list the queues and partitions with this prefix"`
	StreamsUpTo int     `query:"streams_up_to" minimum:"0" doc:"also list all queues and partitions, if there are at most this many"`
}

func (a *Admin) health(r *httpjson.Request, q healthQuery) (*health.Report, error) {
	prefix := ""
	if q.Streams != nil {
		prefix, q.StreamsUpTo = *q.Streams, math.MaxInt
	}
	h, all := a.side.Load().health.Check(r.Context(), cmp.Or(q.Names, 5), q.StreamsUpTo)
	h.Streams = slices.DeleteFunc(all, func(s health.Stream) bool { return !strings.HasPrefix(s.Name, prefix) })
	return h, nil
}

type riskQuery struct {
	Without string   `query:"without" doc:"the IDs of the failed nodes, separated by commas"`
	Zones   []string `query:"zone" doc:"a failed zone"`
	Max     *int     `query:"max" minimum:"0" doc:"the most queues and topics in each list (default 100)"`
}

func (a *Admin) risk(r *httpjson.Request, q riskQuery) (*health.Risk, error) {
	c, v := a.viewer(r)
	return c.health.Risk(r.Context(), q.Without, q.Zones, *cmp.Or(q.Max, new(100)), v.Sees)
}

// healthMetrics is the source of the metrics about the cluster's health. They are zero while the node does not serve.
func (a *Admin) healthMetrics(ctx context.Context, _ url.Values, p *prom.Page) error {
	var h metrics.Health
	if c, err := a.seam(); err == nil {
		h = c.health.Metrics(ctx)
	}
	h.AddTo(p)
	return nil
}
