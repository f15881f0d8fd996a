package admin

import (
	"cmp"
	"net/http"

	"trine/internal/admin/await"
	"trine/internal/admin/health"
	"trine/internal/core"
)

// Cluster is which formats and rules the nodes use together, and which each could.
type Cluster struct {
	Version int     `json:"version"`
	Next    int     `json:"next,omitempty"` // a newer one that the asked node knows
	Nodes   []Knows `json:"nodes"`

	FailureTimeout health.FailureTimeout `json:"failure_timeout"`
	RepairAfter    health.RepairAfter    `json:"repair_after"`
}

// Knows is what a node's last run said of its program.
type Knows struct {
	Node    core.NodeID `json:"node"`
	Alive   bool        `json:"alive"`
	Release string      `json:"release,omitempty"`
	Version int         `json:"version"` // the newest that it knows
}

// Raise asks for a newer version of the cluster; 0: the newest that the asked node knows.
type Raise struct {
	Version int           `json:"version"`
	Without []core.NodeID `json:"without"` // nodes that are down, and do not count
}

func (a *Admin) cluster(c *side, _ *http.Request) (any, error) {
	v := Cluster{Version: c.Cluster().Version(), Nodes: []Knows{}, FailureTimeout: health.FailureTimeoutOf(c.Cluster()),
		RepairAfter: health.RepairAfterOf(c.Cluster())}
	if v.Version < core.ClusterVersion {
		v.Next = core.ClusterVersion
	}
	for _, n := range c.Cluster().Nodes() {
		v.Nodes = append(v.Nodes, Knows{n.Node, n.Alive, n.Release, n.Newest})
	}
	return v, nil
}

func (a *Admin) raise(c *side, r *http.Request, ask Raise) (any, error) {
	raise := &core.Raise{To: cmp.Or(ask.Version, core.ClusterVersion), Without: ask.Without}
	if err := await.Operate(r.Context(), c.Members(), core.Operation{Raise: raise}); err != nil {
		return nil, err
	}
	return a.cluster(c, r)
}

// SetFailureTimeout is a request to change the failure timeout.
type SetFailureTimeout struct {
	TimeoutMs int64 `json:"timeout_ms"`
}

// setFailureTimeout answers once the change is committed. The cluster completes it in the background.
func (a *Admin) setFailureTimeout(c *side, r *http.Request, ask SetFailureTimeout) (any, error) {
	if err := core.CheckFailureTimeout(ask.TimeoutMs); err != nil {
		return nil, err
	}
	if err := await.Operate(r.Context(), c.Members(), core.Operation{FailureTimeoutMs: ask.TimeoutMs}); err != nil {
		return nil, err
	}
	return health.FailureTimeoutOf(c.Cluster()), nil
}

// SetRepairAfter is a request to change the repair delay.
type SetRepairAfter struct {
	AfterMs *int64 `json:"after_ms"` // required; 0 turns automatic repair off
}

// setRepairAfter answers once the change is committed.
func (a *Admin) setRepairAfter(c *side, r *http.Request, ask SetRepairAfter) (any, error) {
	if ask.AfterMs == nil {
		return nil, core.Fail("set repair delay", core.Invalid, "after_ms is required (use 0 to turn automatic repair off)")
	}
	if err := core.CheckRepairDelay(*ask.AfterMs); err != nil {
		return nil, err
	}
	if err := await.Operate(r.Context(), c.Members(), core.Operation{RepairAfterMs: ask.AfterMs}); err != nil {
		return nil, err
	}
	return health.RepairAfterOf(c.Cluster()), nil
}
