package node

import (
	"path"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/clustertime"
	"trine/internal/core/shard"
	"trine/internal/journal/vfs"
)

func TestFrontEndsSeeThePublishedClusterTime(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{})
		m.cfg.ClockOffset = func() core.Stamp { return 5000 }
		check(t, "system clock", m.machineNow().Wall, core.Stamp(time.Now().UnixMilli()+5000))
		check(t, "doubt at the start", m.Cluster().Now().Doubt(), core.ClockUnknown)
		m.loops.control.publish(&shard.View{Clock: &core.Clock{Base: 70_000}})
		now := m.Cluster().Now()
		check(t, "cluster time", now.Wall, 70_000+core.Stamp(now.Mono/core.Millisecond))
	})
}

func TestSavedClusterTimeIsReadUnlessItIsCorrupt(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := mustStart(t, setup{id: 1})
		m.onLoop(func() {
			for stamp := range core.Stamp(4) {
				m.clocks.saveLater(&clustertime.Saved{Time: stamp})
			}
		})
		pass(time.Second)
		check(t, "saved time", m.clockConfig().Saved.Time, 3)

		name := path.Join(m.cfg.Dir, clockFile)
		content, err := vfs.ReadFile(m.cfg.FS, name, clockFileMax)
		must(t, err)
		content[1] ^= 2
		for _, corrupt := range [][]byte{content, nil} {
			must(t, vfs.WriteFile(m.cfg.FS, m.cfg.Dir, name, corrupt))
			check(t, "time in a corrupt file", m.clockConfig().Saved.Time, 0)
		}
		check(t, "warnings", m.logCount("failed to read the saved cluster time"), 2)
	})
}
