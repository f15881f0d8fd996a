package topics

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/front/reconcile"
	"trine/internal/front/replicas"
	"trine/internal/protocol/kafka/settings"
)

// withDefaultReplicas starts a manager in a cluster of three nodes whose default is three replicas.
func withDefaultReplicas(t *testing.T, cfg Config, body func(*defaultsFixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &defaultsFixture{t: t, node: fronttest.New(fronttest.Nodes(3))}
		defer f.node.Close()
		f.put(core.Change{Key: replicas.Key, Value: []byte("3")})
		defer f.start(cfg)()
		body(f)
	})
}

func TestConfiguredDefaultsOverrideTheClusterSetting(t *testing.T) {
	for name, c := range map[string]struct {
		cfg  Config
		want core.Policy
	}{
		"nothing configured": {Config{}, core.InSync(3, 2, core.FlushEach)},
		"one replica":        {Config{DefaultReplicas: 1}, core.InSync(1, 1, core.FlushEach)},
		"two replicas":       {Config{DefaultReplicas: 2}, core.InSync(2, 1, core.FlushEach)},
		"minimum of one":     {Config{MinInSync: 1}, core.InSync(3, 1, core.FlushEach)},
		"minimum of three":   {Config{MinInSync: 3}, core.InSync(3, 3, core.FlushEach)},
	} {
		t.Run(name, func(t *testing.T) {
			withDefaultReplicas(t, c.cfg, func(f *defaultsFixture) {
				if got := f.manager.Defaults().Defaults().Policy(f.manager.defaultReplicas()); got != c.want {
					f.t.Errorf("a new topic gets %+v, want %+v", got, c.want)
				}
			})
		})
	}
}

func TestPartitionWithOneReplicaGrowsGradually(t *testing.T) {
	withDefaultReplicas(t, Config{}, func(f *defaultsFixture) {
		s := &core.Stream{Definition: core.Definition{Policy: core.InSync(1, 1, core.FlushLazy)}}
		var target reconcile.Target
		f.manager.setReplication(&target, &Topic{Name: "clicks", Settings: *f.manager.Defaults().Defaults()}, s)
		if want := core.InSync(3, 2, core.FlushEach); target.Policy != want || !target.Gradual {
			f.t.Errorf("got %+v, want a gradual change to %+v", target, want)
		}
	})
}

func TestMinimumFollowsTheNumberOfNodes(t *testing.T) {
	withDefaultReplicas(t, Config{}, func(f *defaultsFixture) {
		nodes := f.node.Cluster().Nodes()
		for _, c := range []struct {
			witness, alive bool
			want           int64
		}{{true, true, 1}, {false, true, 2}, {false, false, 2}} {
			nodes[2].Witness, nodes[2].Alive = c.witness, c.alive
			f.node.SetNodes(slices.Clone(nodes))
			f.pass(2 * nodeCountCheck)
			if got := f.manager.Defaults().Int(settings.MinInSync); got != c.want {
				f.t.Errorf("with node 3 as %+v, min.insync.replicas is %d", c, got)
			}
		}
	})
}

func (f *defaultsFixture) pass(d core.Time) {
	f.node.Advance(time.Duration(d))
	time.Sleep(time.Duration(d))
	synctest.Wait()
}

func TestTakingTheDefaultBackRemovesOnlyUnfinishedReplicas(t *testing.T) {
	withDefaultReplicas(t, Config{}, func(f *defaultsFixture) {
		f.put(core.Change{Key: replicas.Key, Value: []byte("1")})
		s := &core.Stream{Definition: core.Definition{Policy: core.InSync(3, 1, core.FlushLazy)},
			Members: []core.Member{{Disk: 1, InSync: true}, {Disk: 2}, {Disk: 3}}, Copying: []core.DiskID{3}}
		s.Labels = reconcile.Follow(s, nil)
		var target reconcile.Target
		f.manager.setReplication(&target, &Topic{Name: "clicks", Settings: *f.manager.Defaults().Defaults()}, s)
		if target.Policy.Copies != 2 {
			f.t.Errorf("the partition keeps %d replicas, want the leader and the one that only lags", target.Policy.Copies)
		}
	})
}

func TestClusterDefaultIsTheMinimumOfNewTopics(t *testing.T) {
	for name, c := range map[string]struct {
		cfg      Config
		request  NewTopic
		want     int
		explicit bool
	}{
		"framework":          {Config{}, NewTopic{Replicas: 1}, 3, false},
		"enough replicas":    {Config{}, NewTopic{Replicas: 3}, 3, true},
		"operator":           {Config{}, NewTopic{Replicas: 1, ByOperator: true}, 1, true},
		"assignment":         {Config{}, NewTopic{Replicas: UseDefault, Assignment: map[int32][]int32{0: {2}}}, 1, true},
		"no minimum":         {Config{MinReplicas: 1}, NewTopic{Replicas: 1}, 1, true},
		"configured minimum": {Config{MinReplicas: 2}, NewTopic{Replicas: 1, ByOperator: true}, 2, true},
		"lower default":      {Config{DefaultReplicas: 2}, NewTopic{Replicas: 1}, 2, false},
		"default of one":     {Config{DefaultReplicas: 1}, NewTopic{Replicas: 1}, 1, true},
	} {
		t.Run(name, func(t *testing.T) {
			withDefaultReplicas(t, c.cfg, func(f *defaultsFixture) {
				c.request.Name, c.request.Partitions = "orders", UseDefault
				got, err := f.manager.Validate(c.request)
				if err != nil || got.Replicas != c.want || got.explicit != c.explicit {
					f.t.Errorf("got %+v and error %v, want %d replicas and explicit=%t", got, err, c.want, c.explicit)
				}
			})
		})
	}
}
