package maintenance_test

import (
	"log/slog"
	"testing"
	"testing/synctest"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/front/reconcile"
	"trine/internal/protocol/rocketmq"
	"trine/internal/protocol/rocketmq/topology"
	. "trine/tests/support/rocketmqtest"
)

// Each step stores only a document, like a node that fails before it has changed the queues.
func TestInterruptedChangeReachesExistingQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const hour, name, parts = 3_600_000, "rocket/orders/broker-1/0", `"parts":[{"group":"broker-1","numbers":[1]}]`
		node := fronttest.New(fronttest.Nodes(3))
		defer node.Close()
		f := rocketmq.New(node, Options{Log: slog.New(slog.DiscardHandler)})
		defer f.Close()
		node.Streams().Define(core.Definition{Name: name, Policy: core.Single(core.FlushLazy), Keep: core.Keep{MsMax: hour}},
			func(*core.Stream, error) {})
		for _, step := range []struct {
			key, value string
			flush      core.Flush
			hours      int64
		}{
			{"topic/orders", `{` + parts + `}`, core.FlushEach, 72},
			{"group/broker-1", `{"mode":"single","asyncFlush":true}`, core.FlushLazy, 72},
			{"group/broker-1", `{"mode":"single","flush":true}`, core.FlushEach, 72},
			{"group/broker-1", `{"mode":"single","asyncFlush":true}`, core.FlushLazy, 72},
			{"settings/broker-1", `{"set":{"fileReservedTime":"5"}}`, core.FlushLazy, 5},
			{"topic/orders", `{` + parts + `,"attributes":{"` + topology.AttributeReserve + `":"9"}}`, core.FlushLazy, 9},
		} {
			node.Cluster().Put([]core.Change{{Key: topology.Prefix + step.key, Value: []byte(step.value)}}, func(core.Revision, error) {})
			synctest.Wait()
			if s := node.Streams().Lookup(name); s.Policy.Flush != step.flush || s.Keep.MsMax != step.hours*hour {
				t.Errorf("after %+v: flush policy %d, retention of %d hours", step, s.Policy.Flush, s.Keep.MsMax/hour)
			}
		}
	})
}

func TestQueueKeepsALongerRetentionUntilItIsLowered(t *testing.T) {
	const hour, name, parts = 3_600_000, "rocket/orders/broker-1/0", `"parts":[{"group":"broker-1","numbers":[1]}]`
	for origin, labels := range map[string][]byte{"upgraded": nil, "restored": reconcile.Restored(&core.Definition{}),
		"restored by 0.9.0": []byte(`{"configured":"110000"}`)} {
		for _, lowered := range []string{topology.SettingKeep, topology.AttributeReserve} {
			synctest.Test(t, func(t *testing.T) {
				node := fronttest.New(fronttest.Nodes(3))
				defer node.Close()
				f := rocketmq.New(node, Options{Log: slog.New(slog.DiscardHandler)})
				defer f.Close()
				putTopic := func(value string) {
					node.Cluster().Put([]core.Change{{Key: topology.Prefix + "topic/orders", Value: []byte(value)}}, func(core.Revision, error) {})
				}
				setBroker := func(hours string) {
					f.Node.View.Set("broker-1", map[string]string{topology.SettingKeep: hours}, 1, func(error) {})
				}
				expectHours := func(when string, want int64) {
					synctest.Wait()
					if got := node.Streams().Lookup(name).Keep.MsMax / hour; got != want {
						t.Errorf("%s queue %s: retention of %d hours, want %d", origin, when, got, want)
					}
				}
				node.Streams().Define(core.Definition{Name: name, Policy: core.Single(core.FlushLazy), Labels: labels,
					Keep: core.Keep{MsMax: 720 * hour}}, func(*core.Stream, error) {})
				putTopic(`{` + parts + `}`)
				expectHours("at first", 720)
				f.Node.View.RetainTopics([]*topology.Change{{Topic: "orders"}}, func(error) {})
				expectHours("after an unrelated change of the topic", 720)
				setBroker("100")
				expectHours("after the broker's retention was raised", 720)
				if lowered == topology.SettingKeep {
					setBroker("90")
				} else {
					putTopic(`{` + parts + `,"attributes":{"` + lowered + `":"90"}}`)
				}
				expectHours("after setting "+lowered, 90)
			})
		}
	}
}

func TestExistingQueuesFlushAfterTheUpgradeUnlessAsyncFlushWasChosen(t *testing.T) {
	for document, want := range map[string]core.Flush{
		`{"mode":"single"}`:                             core.FlushEach,
		`{"mode":"single","asyncFlush":true}`:           core.FlushLazy,
		`{"mode":"","inherits":true,"asyncFlush":true}`: core.FlushLazy,
		`{"mode":"","configured":{"flush":"async"}}`:    core.FlushLazy,
	} {
		synctest.Test(t, func(t *testing.T) {
			const name = "rocket/orders/broker-1/0"
			node := fronttest.New(fronttest.Nodes(3))
			defer node.Close()
			node.SetVersion(core.SafeDefaultsVersion - 1)
			f := rocketmq.New(node, Options{Log: slog.New(slog.DiscardHandler)})
			defer f.Close()
			node.Cluster().Put([]core.Change{
				{Key: topology.Prefix + "group/broker-1", Value: []byte(document)},
				{Key: topology.Prefix + "topic/orders", Value: []byte(`{"parts":[{"group":"broker-1","numbers":[1]}]}`)},
				{Define: &core.Definition{Name: name, Policy: core.Single(core.FlushLazy)}},
			}, func(core.Revision, error) {})
			synctest.Wait()
			if node.Streams().Lookup(name).Policy.Flush != core.FlushLazy {
				t.Errorf("%s: the queue flushes before the cluster version is raised", document)
			}
			node.SetVersion(core.SafeDefaultsVersion)
			synctest.Wait()
			if got := node.Streams().Lookup(name).Policy.Flush; got != want {
				t.Errorf("%s: flush policy %d, want %d", document, got, want)
			}
		})
	}
}
