package maintenance

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/reconcile"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/nameserver"
	"trine/internal/protocol/rocketmq/topology"
)

const (
	retryDelay         = core.Second
	zoneCheckInterval  = 5 * core.Second
	zoneRepairInterval = core.Second / 2 // while replicas move
)

// Tasks is the maintenance of one node.
type Tasks struct {
	Node       *env.Node
	Routes     *nameserver.Groups
	Settings   map[string]string // of the node's broker, by RocketMQ's names
	Configured topology.Configured
}

// Start starts the tasks. They run from the node's timers and on its event loop.
func (t *Tasks) Start() {
	t.Node.After(0, t.storeSettings)
	t.Node.After(0, func(core.Now) { t.applyMode(false) })
	t.restoreWritePermission(nil)
	t.Node.After(zoneCheckInterval, t.repairZones)
}

// storeSettings stores the settings of this node's broker. Topics that are shared with other protocols get the settings of the
// node that was last started with any.
func (t *Tasks) storeSettings(now core.Now) {
	if t.Node.ReadOnly() {
		t.Node.After(retryDelay, t.storeSettings)
		return
	}
	brokers := []string{topology.HomeGroup(t.Node.ID())}
	if len(t.Settings) > 0 {
		brokers = slices.Insert(brokers, 0, topology.SharedGroup)
	}
	retryOn := func(err error) {
		if err != nil {
			t.Node.Log.Debug("failed to store broker settings in cluster metadata; retrying", "front", "rocket", "err", err)
			t.Node.After(retryDelay, t.storeSettings)
		}
	}
	t.Node.Cluster().Sync(func(err error) {
		if err != nil {
			retryOn(err)
			return
		}
		pending := len(brokers)
		for _, broker := range brokers {
			t.Node.View.StartWith(broker, t.Settings, now.Wall, func(result error) {
				err, pending = cmp.Or(err, result), pending-1
				if pending == 0 {
					retryOn(err)
				}
			})
		}
	})
}

// applyMode applies the configured mode and flush policy to this node's broker. warned reports whether a failure has been logged.
func (t *Tasks) applyMode(warned bool) {
	retry := func() { t.Node.After(retryDelay, func(core.Now) { t.applyMode(warned) }) }
	t.Node.Cluster().Sync(func(err error) {
		if err != nil || t.Node.ReadOnly() {
			retry()
			return
		}
		name := topology.HomeGroup(t.Node.ID())
		t.Node.View.ApplyConfigured(name, t.Configured, func(err error) {
			if err == nil {
				t.warnIfOverridden(t.Node.View.Group(name))
				return
			}
			if kind := core.KindOf(err); !warned && kind != core.Conflict && kind != core.Unknown {
				warned = true
				t.Node.Log.Warn("failed to apply the configured RocketMQ mode; retrying", "broker", name, "err", err)
			}
			retry()
		})
	})
}

// warnIfOverridden logs a warning if the configured mode or flush policy of this node's broker is not in effect.
func (t *Tasks) warnIfOverridden(g *topology.Group) {
	c, flushes := t.Configured, g.Policy().Flush == core.FlushEach
	if c.Mode != "" && c.Mode != g.Mode || c.Flush != "" && flushes != (c.Flush == topology.FlushSync) {
		t.Node.Log.Warn("the configured RocketMQ mode or flush policy is overridden; see trine broker list",
			"broker", g.Name, "mode", g.Mode, "flush", flushes)
	}
}

// restoreWritePermission undoes wipeWritePerm for the brokers whose master has just started on this node, as the first
// registration of a RocketMQ broker does. Those are the ones in names, or all of them if names is nil.
func (t *Tasks) restoreWritePermission(names []string) {
	retry := func(names []string) { t.Node.After(retryDelay, func(core.Now) { t.restoreWritePermission(names) }) }
	t.Node.Cluster().Sync(func(err error) {
		if err != nil {
			retry(names)
			return
		}
		nodes := t.Node.Cluster().Nodes()
		for _, g := range t.Node.View.Groups() {
			replicas := g.Places(nodes)
			if !g.Wiped || len(replicas) == 0 || replicas[0] != t.Node.ID() || names != nil && !slices.Contains(names, g.Name) {
				continue
			}
			t.Node.View.AlterGroup(g.Name, func(d *topology.GroupDoc) { d.Wiped = false }, func(err error) {
				if err != nil && core.KindOf(err) != core.NotWritable { // a standby has the primary's permissions
					retry([]string{g.Name})
				}
			})
		}
	})
}

// repairZones spreads the queues of the brokers whose routes point to this node over zones. The metadata leader cannot,
// because a broker specifies all nodes of its queues.
func (t *Tasks) repairZones(core.Now) {
	next, cluster, view := zoneCheckInterval, t.Node.Cluster(), t.Node.View
	if core.LayoutOf(cluster.Nodes()).Zones() > 1 {
		for _, g := range view.Groups() {
			if !t.Routes.RoutedHere(g) || len(view.ZoneRepairs(g)) == 0 {
				continue
			}
			next = zoneRepairInterval
			front.Update(cluster, func(tx *front.Tx) error {
				tx.Apply(view.ZoneRepairs(view.ReadGroup(tx, g.Name))...)
				return nil
			}, func(_ core.Revision, err error) {
				if err != nil {
					t.Node.Log.Warn("failed to spread a broker group over zones; retrying", "group", g.Name, "err", err)
				}
			})
		}
	}
	t.Node.After(next, t.repairZones)
}

// NewReconciler returns the reconciler that applies modes, settings and topic attributes to existing queues.
func NewReconciler(node *env.Node) *reconcile.Reconciler {
	return reconcile.New(node.Core, reconcile.Options{
		Target:  node.View.Target,
		Sources: node.View.Sources,
		Serves: func(n *core.NodeInfo) bool {
			_, listens := n.Addresses[topology.AddressName]
			return listens
		},
		After: func(delay core.Time, do func()) { node.After(delay, func(core.Now) { do() }) },
		Log:   node.Log.With("front", "rocket"),
	})
}
