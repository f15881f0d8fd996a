package rocketmq

import (
	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
)

// startMode applies the configured mode and flush policy to this node's broker, and retries until that succeeds.
// warned reports whether a failure has been logged.
func (f *Front) startMode(warned bool) {
	retry := func() { f.after(settingsRetry, func(core.Now) { f.startMode(warned) }) }
	f.core.Cluster().Sync(func(err error) {
		if err != nil || f.readOnly() { // a standby has the primary's modes
			retry()
			return
		}
		name := topology.HomeGroup(f.core.Self().Node)
		f.view.ApplyConfigured(name, f.o.Configured, func(err error) {
			if err == nil {
				f.warnIfOverridden(f.view.Group(name))
				return
			}
			if kind := core.KindOf(err); !warned && kind != core.Conflict && kind != core.Unknown {
				warned = true
				f.o.Log.Warn("failed to apply the configured RocketMQ mode; retrying", "broker", name, "err", err)
			}
			retry()
		})
	})
}

// warnIfOverridden logs a warning if the configured mode or flush policy of this node's broker is not in effect.
func (f *Front) warnIfOverridden(g *topology.Group) {
	c, flushes := f.o.Configured, g.Policy().Flush == core.FlushEach
	if c.Mode != "" && c.Mode != g.Mode || c.Flush != "" && flushes != (c.Flush == topology.FlushSync) {
		f.o.Log.Warn("the configured RocketMQ mode or flush policy is overridden; see trine broker list",
			"broker", g.Name, "mode", g.Mode, "flush", flushes)
	}
}
