package model

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/front/reconcile"
	"trine/internal/protocol/rabbitmq/topology"
)

// resign makes another node the caretaker.
func (f *fixture) resign() {
	f.node.SetNodes(append(f.node.Cluster().Nodes(), core.NodeInfo{Alive: true}))
}

func TestCaretakerIsTheFirstLiveNode(t *testing.T) {
	run(t, func(f *fixture, _ *conn) {
		listener := map[string]string{AddressName: ":5672"}
		for _, row := range []struct {
			self, earlier map[string]string
			alive, want   bool
		}{{nil, listener, false, true}, {nil, nil, true, false}, {listener, nil, true, false}, {listener, listener, true, false}} {
			f.node.SetNodes([]core.NodeInfo{{Alive: row.alive, Addresses: row.earlier}, {Peer: core.Peer{Node: 1}, Alive: true, Addresses: row.self},
				{Peer: core.Peer{Node: 2}, Alive: true}})
			f.equal(fmt.Sprintf("%+v", row), f.b.isCaretaker(), row.want)
		}
		f.node.SetNodes([]core.NodeInfo{{Alive: true, Witness: true}, {Peer: core.Peer{Node: 1}, Alive: true}})
		f.equal("after a witness", f.b.isCaretaker(), true)
	})
}

func TestPoliciesChangeExistingQueues(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; queue s x-queue-type=stream")
		f.put(policyChange(`"max-length":5,"max-age":"1s"`))
		f.equal("limits", []int64{f.queue("q").Stream.Queue.LengthMax, f.queue("s").Stream.Keep.MsMax}, "[5 1000]")
		c.must("delete s")
		f.failNext("put", failure(core.Refused))
		f.put(policyChange(`"max-length":5,"ha-mode":"exactly","ha-params":2`))
		f.equal("log", f.log.Messages(), "failed to apply configured settings*")
		f.setLeader("q", 0)
		f.equal("replicas without a leader", f.queue("q").Stream.Policy.Copies, 1)
		f.setLeader("q", 1)
		f.equal("replicas", f.queue("q").Stream.Policy.Copies, 2)
		f.put(policyChange(`"ha-mode":"nodes","ha-params":["trine@node1","trine@node3"]`))
		f.equal("nodes", f.queue("q").Stream.At, []core.NodeID{1, 3})

		release := f.delayNext("define")
		c.do("queue new")
		f.put(policyChange(`"max-length":7`))
		release(nil)
		f.equal("limit of a queue that was declared meanwhile", f.queue("new").Stream.Queue.LengthMax, 7)
		f.calls("")
		c.must("queue unchanged")
		f.called("put")
	})
}

func TestRecreatedPolicyOutlastsTheEffectOfItsDeletion(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		policy := policyChange(`"max-length":5`)
		f.put(policy)
		c.must("queue q")
		release := f.delayNext("put")
		f.put(core.Change{Key: policy.Key})
		f.put(policy)
		release(nil)
		f.equal("limit", f.queue("q").Stream.Queue.LengthMax, 5)
	})
}

func TestDeletedPolicyIsNotAppliedLate(t *testing.T) {
	for _, key := range []string{topology.PolicyKey("/", "p"), topology.OperatorKey("/", "p")} {
		run(t, func(f *fixture, c *conn) {
			c.must("queue q")
			before := f.queue("q").Stream.Revision
			release := f.delayNext("put")
			f.put(core.Change{Key: key, Value: policyChange(`"max-length":1`).Value})
			f.put(core.Change{Key: key})
			release(nil)
			f.equal("revision of the queue", f.queue("q").Stream.Revision, before)
		})
	}
}

func TestQueueThatIsRestoredWithoutItsPolicyKeepsTheEffectsUntilOneMatches(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q")
		s := f.queue("q").Stream
		settings := *s.Queue
		settings.LengthMax = 5
		f.put(core.Change{Stream: s.Name, Alter: &core.Alteration{Queue: &settings, Labels: reconcile.Restored(&s.Definition)}})
		f.equal("restored limit", f.queue("q").Stream.Queue.LengthMax, 5)
		policy := policyChange(`"max-length":7`)
		f.put(policy)
		f.equal("limit with a policy", f.queue("q").Stream.Queue.LengthMax, 7)
		f.put(core.Change{Key: policy.Key})
		f.equal("limit after its deletion", f.queue("q").Stream.Queue.LengthMax, 0)
	})
}

func TestShorterTTLAppliesOnlyToLaterMessages(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue empty; queue q; publish - q old")
		f.put(policyChange(`"message-ttl":100`))
		f.called("alter", "*/empty")
		c.must("publish - q new")
		f.advance(100)
		c.do("inspect q", "q: 1 ready*")
		f.equal("TTLs", []int64{f.queue("empty").Stream.Queue.TTLMs, f.queue("q").Stream.Queue.TTLMs}, "[100 -1]")
		c.must("purge q")
		f.failNext("inspect", nil, failure(core.Unavailable))
		c.must("inspect q")
		f.called("alter")
		c.must("inspect q")
		f.equal("TTL of the emptied queue", f.queue("q").Stream.Queue.TTLMs, 100)
		f.calls("")
		c.must("inspect q")
		f.called("inspect", "")
	})
}

// withoutOptions returns the settings of a quorum queue as an old data directory has them.
func withoutOptions(s *core.Stream) *core.QueueSettings {
	settings := *s.Queue
	settings.QueueOptions = core.QueueOptions{}
	return &settings
}

func TestQuorumQueuesOfAnOldDataDirectoryGainTheirOptions(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue classic; queue stream x-queue-type=stream; queue q x-queue-type=quorum; queue moved x-queue-type=quorum")
		f.define("remote", topology.Label{Node: 2, Kind: topology.Quorum}, core.Owner{})
		f.put(core.Change{Stream: f.queue("moved").Stream.Name, Alter: &core.Alteration{Policy: new(core.Majority(5))}})
		for _, name := range []string{"q", "moved", "remote"} {
			s := f.queue(name).Stream
			f.put(core.Change{Stream: s.Name, Alter: &core.Alteration{Queue: withoutOptions(s)}})
		}
		f.onLoop(func() { f.b.versionChanged(core.OldestVersion) }) // as at the start of a node
		for name, want := range map[string]bool{"classic": false, "q": true, "moved": true, "remote": true} {
			f.equal(name+" tracks returns", f.queue(name).Stream.Queue.TrackReturns, want)
		}
		f.equal("overridden replicas", f.queue("moved").Stream.Policy.Copies, 5)
	})
}

func TestCaretakerRemovesTheBindingsOfADeletedQueue(t *testing.T) {
	for _, row := range []struct {
		errs    []error
		resign  bool
		puts    int
		removed bool
		logged  string
	}{
		{nil, false, 1, true, ""}, {nil, true, 0, false, ""}, {[]error{failure(core.Fenced)}, false, 2, true, ""},
		{[]error{failure(core.NotWritable)}, false, 1, false, ""},
		{[]error{failure(core.Unavailable)}, false, 1, false, "failed to finish a deletion*"},
	} {
		run(t, func(f *fixture, c *conn) {
			if c.must("queue q auto-delete; bind amq.direct q k; consume q"); row.resign {
				f.resign()
			}
			f.calls("")
			f.failNext("put", row.errs...)
			c.must("detach")
			removed := f.document(topology.BindingKey("/", "amq.direct", true, "q", "k", nil)).Value == nil
			f.equal("attempts, removed, log", []any{len(f.calls("put")), removed, f.log.Messages()}, []any{row.puts, row.removed, row.logged})
		})
	}
}

func TestCaretakerRemovesTheContentsOfADeletedVirtualHost(t *testing.T) {
	for kind, logged := range map[core.Kind]string{core.OK: "", core.NotWritable: "", core.Unavailable: "failed to finish a deletion*"} {
		run(t, func(f *fixture, c *conn) {
			c.must("queue q durable")
			c.disconnect()
			if kind == core.OK {
				f.resign()
			} else {
				f.failNext("put", failure(kind))
			}
			f.put(f.hostRemoval("/")...)
			f.equal("queues and log", []any{f.b.view.QueueCount("/"), f.log.Messages()}, []any{1, logged})
			f.advance(2 * collectDelayMs)
			finished := kind != core.NotWritable
			f.equal("queue is gone later", f.b.view.QueueCount("/") == 0, finished)
			f.equal("tombstone is gone later", f.document(topology.TombstoneKey("/")).Value == nil, finished)
		})
	}
}
