package rocketmq

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front/reconcile"
	"trine/internal/protocol/rocketmq/topology"
)

const settingsRetry = core.Second

// startSettings tells the cluster with which settings this node's broker was started, until it knows. Topics
// that other protocols share have what a node was started with last.
func (f *Front) startSettings(now core.Now) {
	if f.readOnly() { // a standby has the primary's settings
		f.after(settingsRetry, f.startSettings)
		return
	}
	f.core.Cluster().Sync(func(err error) {
		left := 1
		told := func(again error) {
			if err == nil {
				err = again
			}
			if left--; left > 0 {
				return
			}
			if err != nil {
				f.o.Log.Debug("failed to store broker settings in cluster metadata; retrying", "front", "rocket", "err", err)
				f.after(settingsRetry, f.startSettings)
			}
		}
		if err != nil {
			told(err)
			return
		}
		if len(f.o.Settings) > 0 {
			left++
			f.view.StartWith(topology.SharedGroup, f.o.Settings, now.Wall, told)
		}
		f.view.StartWith(topology.HomeGroup(f.core.Self().Node), f.o.Settings, now.Wall, told)
	})
}

// restoreWritePermission undoes wipeWritePerm for the brokers whose master has just started on this node, as the first
// registration of a RocketMQ broker does. Those are the ones in names, or all of them if names is nil.
func (f *Front) restoreWritePermission(names []string) {
	retry := func(names []string) { f.after(settingsRetry, func(core.Now) { f.restoreWritePermission(names) }) }
	f.core.Cluster().Sync(func(err error) {
		if err != nil {
			retry(names)
			return
		}
		nodes := f.core.Cluster().Nodes()
		for _, g := range f.view.Groups() {
			places := g.Places(nodes)
			if !g.Wiped || len(places) == 0 || places[0] != f.core.Self().Node || names != nil && !slices.Contains(names, g.Name) {
				continue
			}
			f.view.AlterGroup(g.Name, func(d *topology.GroupDoc) { d.Wiped = false }, func(err error) {
				if err != nil && core.KindOf(err) != core.NotWritable { // a standby has the primary's permissions
					retry([]string{g.Name})
				}
			})
		}
	})
}

// newReconciler returns the reconciler that applies modes, settings and topic attributes to existing queues.
func (f *Front) newReconciler() *reconcile.Reconciler {
	return reconcile.New(f.core, reconcile.Options{
		Target:  f.view.Target,
		Sources: f.view.Sources,
		Serves: func(n *core.NodeInfo) bool {
			_, listens := n.Addresses[topology.AddressName]
			return listens
		},
		After: func(delay core.Time, do func()) { f.after(delay, func(core.Now) { do() }) },
		Log:   f.o.Log.With("front", "rocket"),
	})
}
