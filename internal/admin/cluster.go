package admin

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"trine/internal/admin/await"
	"trine/internal/admin/health"
	"trine/internal/core"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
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

// Raise is a request to raise the cluster version.
type Raise struct {
	Version int           `json:"version,omitempty" minimum:"1" doc:"the default is the newest version that this node supports"`
	Without []core.NodeID `json:"without,omitempty" empty:"ok" doc:"nodes that are permanently down"`
}

func (a *Admin) cluster(*httpjson.Request, httpjson.None) (Cluster, error) {
	c := a.side.Load()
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

// settingChange returns the change of one of the cluster's settings, or nothing if the values are equal.
func settingChange(name string, from, to any) []operation.Change {
	change := operation.Change{Action: operation.Update, Kind: "cluster"}
	change.Set(name, fmt.Sprint(from), fmt.Sprint(to))
	return change.IfModified()
}

func (a *Admin) planRaise(r *httpjson.Request, _ httpjson.None, ask Raise) (*operation.Op[Cluster], error) {
	c := a.side.Load()
	raise := core.Operation{Raise: &core.Raise{To: cmp.Or(ask.Version, core.ClusterVersion), Without: ask.Without}}
	if err := await.Try(r.Context(), c.Members(), core.Trial{Operation: raise}); err != nil {
		return nil, err
	}
	changes := settingChange("version", c.Cluster().Version(), max(raise.Raise.To, c.Cluster().Version()))
	for i := range changes {
		changes[i].Text = "Raise the cluster version, after which no node can be downgraded"
	}
	return operation.Single(func(ctx context.Context) (Cluster, error) {
		if err := await.Operate(ctx, c.Members(), raise); err != nil {
			return Cluster{}, err
		}
		return a.cluster(r, httpjson.None{})
	}, changes...), nil
}

// SetFailureTimeout is a request to change the failure timeout.
type SetFailureTimeout struct {
	TimeoutMs int64 `json:"timeout_ms" required:"true" doc:"from 1000 to 20000"`
}

// planFailureTimeout ends once the change is committed. The cluster completes it in the background.
func (a *Admin) planFailureTimeout(_ *httpjson.Request, _ httpjson.None, ask SetFailureTimeout) (*operation.Op[health.FailureTimeout], error) {
	if err := core.CheckFailureTimeout(ask.TimeoutMs); err != nil {
		return nil, err
	}
	c := a.side.Load()
	return operation.Single(func(ctx context.Context) (health.FailureTimeout, error) {
		err := await.Operate(ctx, c.Members(), core.Operation{FailureTimeoutMs: ask.TimeoutMs})
		return health.FailureTimeoutOf(c.Cluster()), err
	}, settingChange("failure timeout", milliseconds(health.FailureTimeoutOf(c.Cluster()).TimeoutMs), milliseconds(ask.TimeoutMs))...), nil
}

// milliseconds formats a duration for which 0 means off.
func milliseconds(n int64) string {
	if n == 0 {
		return "off"
	}
	return (time.Duration(n) * time.Millisecond).String()
}

// SetRepairAfter is a request to change the repair delay.
type SetRepairAfter struct {
	AfterMs *int64 `json:"after_ms" required:"true" doc:"from one second to 30 days, or 0 for off"`
}

func (a *Admin) planRepairAfter(_ *httpjson.Request, _ httpjson.None, ask SetRepairAfter) (*operation.Op[health.RepairAfter], error) {
	if err := core.CheckRepairDelay(*ask.AfterMs); err != nil {
		return nil, err
	}
	c := a.side.Load()
	return operation.Single(func(ctx context.Context) (health.RepairAfter, error) {
		err := await.Operate(ctx, c.Members(), core.Operation{RepairAfterMs: ask.AfterMs})
		return health.RepairAfterOf(c.Cluster()), err
	}, settingChange("repair delay", milliseconds(health.RepairAfterOf(c.Cluster()).AfterMs), milliseconds(*ask.AfterMs))...), nil
}
