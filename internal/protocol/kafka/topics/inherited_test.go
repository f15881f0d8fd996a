package topics

import (
	"fmt"
	"log/slog"
	"maps"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/front/reconcile"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/service/auth/authtest"
)

// defaultsFixture is node 1 of two. It has started with a retention of two hours and a minimum of one in-sync replica.
// Node 2 and the topics have 100 hours and two replicas.
type defaultsFixture struct {
	t       *testing.T
	node    *fronttest.Broker
	manager *Manager
	log     authtest.Log
}

func withDifferentDefaults(t *testing.T, body func(*defaultsFixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &defaultsFixture{t: t, node: fronttest.New(fronttest.Nodes(2))}
		defer f.node.Close()
		nodes := f.node.Cluster().Nodes()
		nodes[1].Addresses = map[string]string{env.ListenerTLS: ":9093"}
		f.node.SetNodes(nodes)
		f.restartOther(100, 2)
		labels := reconcile.ModeOf(core.InSync(7, 2, core.FlushLazy)).Labels(nil)
		f.create("inherits", nil, labels)
		f.create("own", map[string]string{"retention.ms": "3600000"}, labels)
		defer f.start(Config{MinInSync: 1, StartDefaults: settings.TopicDefaults{"log.retention.hours": "2"}})()
		body(f)
	})
}

var noObserver = Observer{func() {}, func(string) {}, func(PartitionChange) {}}

// start starts the manager, and returns a function that stops its timers.
func (f *defaultsFixture) start(cfg Config) (stop func()) {
	var timers front.Timers
	var lastID byte
	node := &env.Node{Core: f.node, Log: slog.New(&f.log), Now: f.node.Now,
		Later: func(at core.Time, do func()) { timers.At(f.node.Now().Mono, at, do) },
		NewID: func() [16]byte { lastID++; return [16]byte{15: lastID} }}
	static := map[string]string{settings.Partitions: "1", settings.Copies: strconv.Itoa(max(cfg.DefaultReplicas, 1)),
		settings.MinInSync: strconv.Itoa(max(cfg.MinInSync, 1))}
	maps.Copy(static, cfg.StartDefaults.Shown())
	cfg.RetentionInterval = core.Hour
	f.manager = NewManager(NewRegistry(node, settings.NewBrokerStore(node.ID(), static, node.Log), noObserver), cfg)
	f.manager.WatchTopics(func() {})
	f.manager.WatchStreams()
	f.manager.Start()
	synctest.Wait()
	return timers.Close
}

// plan returns the changes that replace the settings of a topic, or the defaults of all brokers if name is empty.
func (f *defaultsFixture) plan(name string, configs map[string]string) (changes []core.Change) {
	edit := func(map[string]string) (map[string]string, error) { return configs, nil }
	if name == "" {
		return authtest.Must(f.manager.PlanBrokerConfigs(name, edit))
	}
	front.UpdateOnLoop(f.node.Cluster(), func(tx *front.Tx) error {
		changes = authtest.Must(f.manager.PlanConfigs(tx, name, edit, nil))
		return nil
	}, func(error) {})
	synctest.Wait()
	return changes
}

func (f *defaultsFixture) put(changes ...core.Change) {
	f.node.Cluster().Put(changes, func(_ core.Revision, err error) {
		if err != nil {
			f.t.Error(err)
		}
	})
	synctest.Wait()
}

func (f *defaultsFixture) create(name string, written map[string]string, labels []byte) {
	f.put(core.Change{Key: DocumentKey(name), Value: Encode([16]byte{name[0]}, 1, written)},
		core.Change{Define: &core.Definition{Name: StreamName(name, 0), Policy: core.InSync(2, 2, core.FlushLazy),
			Keep: core.Keep{MsMax: 100 * time.Hour.Milliseconds()}, Labels: labels}})
}

func (f *defaultsFixture) restartOther(hours int64, minInSync int) {
	f.put(core.Change{Key: startedKey(2),
		Value: fmt.Appendf(nil, `{"log.retention.ms":"%d","min.insync.replicas":"%d"}`, hours*time.Hour.Milliseconds(), minInSync)})
}

func (f *defaultsFixture) expect(topic string, hours int64, minInSync int) {
	f.t.Helper()
	s := f.node.Streams().Lookup(StreamName(topic, 0))
	if got := s.Keep.MsMax / time.Hour.Milliseconds(); got != hours || s.Policy.MinInSync != minInSync {
		f.t.Errorf("%s has %d hours and a minimum of %d, want %d and %d", topic, got, s.Policy.MinInSync, hours, minInSync)
	}
}

func TestShorterDefaultAppliesOnlyOnceAllNodesHaveIt(t *testing.T) {
	withDifferentDefaults(t, func(f *defaultsFixture) {
		f.expect("inherits", 100, 2)
		f.expect("own", 1, 2)
		if logged := fmt.Sprint(f.log.Messages()); !strings.Contains(logged, "nodes have different topic defaults") {
			t.Errorf("the log has only %q", logged)
		}
		f.restartOther(200, 2)
		f.expect("inherits", 200, 2)
		f.restartOther(50, 1)
		f.expect("inherits", 200, 1)
		f.restartOther(2, 1)
		f.expect("inherits", 2, 1)
	})
}

func TestUnrelatedChangeDoesNotApplyOneNodesShorterDefault(t *testing.T) {
	withDifferentDefaults(t, func(f *defaultsFixture) {
		changes := f.plan("inherits", map[string]string{"segment.ms": "60000"})
		if keep := changes[1].Alter.Keep; keep.MsMax != 100*time.Hour.Milliseconds() || keep.SegmentMs != 60000 {
			t.Errorf("the partition gets %+v", keep)
		}
	})
}

func TestDefaultsOfARemovedNodeNoLongerCount(t *testing.T) {
	withDifferentDefaults(t, func(f *defaultsFixture) {
		f.node.SetNodes(f.node.Cluster().Nodes()[:1])
		time.Sleep(time.Duration(conflictRecheck))
		synctest.Wait()
		f.expect("inherits", 2, 1)
	})
}

func TestRestoreAndUpgradeDoNotShortenRetention(t *testing.T) {
	withDifferentDefaults(t, func(f *defaultsFixture) {
		f.restartOther(2, 1)
		f.create("restored", nil, reconcile.Restored(&core.Definition{}))
		f.create("upgraded", nil, nil)
		f.create("concurrent", nil, reconcile.ModeOf(core.InSync(7, 2, core.FlushLazy)).Labels(nil))
		f.expect("restored", 100, 2)
		f.create("old-restore", nil, []byte(`{"configured":"721100"}`))
		f.expect("old-restore", 100, 2)
		f.expect("upgraded", 100, 2)
		f.expect("concurrent", 2, 1)
	})
}

func TestRaisedDefaultDoesNotShortenRestoredRetention(t *testing.T) {
	withDifferentDefaults(t, func(f *defaultsFixture) {
		set := func(name, setting string, hours int64) {
			f.put(f.plan(name, map[string]string{setting: fmt.Sprint(hours * time.Hour.Milliseconds())})...)
		}
		f.restartOther(2, 1)
		f.create("restored", nil, reconcile.Restored(&core.Definition{}))
		f.create("explicit", nil, reconcile.Restored(&core.Definition{}))

		set("", "log.retention.ms", 14)
		f.expect("inherits", 14, 1)
		f.expect("restored", 100, 2)
		set("restored", "segment.ms", 1)
		f.expect("restored", 100, 2)
		set("explicit", "retention.ms", 14)
		f.expect("explicit", 14, 2)
		set("", "log.retention.ms", 10)
		f.expect("restored", 10, 2)
	})
}

func TestDifferentDefaultsAreAWarningUntilNodesAgree(t *testing.T) {
	withDifferentDefaults(t, func(f *defaultsFixture) {
		const want = "log.retention.ms is 360000000 on node 2, but 7200000 on node 1"
		if got := f.manager.Warnings(); len(got) != 1 || !strings.Contains(got[0].Text, want) {
			t.Errorf("the warnings are %q, want one with %q", got, want)
		}
		f.restartOther(2, 1)
		if got := f.manager.Warnings(); len(got) != 0 {
			t.Errorf("the nodes agree, but the warnings are %q", got)
		}
	})
}
