package shard

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
	"trine/internal/core/shard/shardtest"
)

// This file has the operations from which the tests of a testCluster build their scenarios.

var (
	mirror2, mirror3, raft3 = core.Mirror(2, core.FlushEach), core.Mirror(3, core.FlushEach), core.Majority(3)

	errDiskFull = &core.Error{Kind: core.Full}
)

// forEachLayout runs a test with three nodes that have a single shard, and with three that have two data shards.
func forEachLayout(t *testing.T, test func(*testCluster)) {
	for _, shards := range []int{0, 2} {
		t.Run(fmt.Sprint(shards, " data shards"), func(t *testing.T) {
			test(newConfiguredCluster(t, 3, func(cfg *Config) { cfg.Shards = shards }))
		})
	}
}

func (c *testCluster) check(what string, got, want any) {
	c.t.Helper()
	shardtest.Equal(c.t, what, got, want)
}

// result is the outcome of a request. It prints as "waiting", as the kind of its error, or as its value.
type result struct {
	value any
	err   error
	calls int
}

func (r *result) String() string {
	switch {
	case r.calls == 0:
		return "waiting"
	case r.calls > 1:
		return "answered repeatedly"
	case r.err != nil:
		return core.KindOf(r.err).String()
	}
	return fmt.Sprint(r.value)
}

func (r *result) set(value any, err error)                      { r.value, r.err, r.calls = value, err, r.calls+1 }
func (r *result) Appended(_ uint64, a core.Appended, err error) { r.set(a.Base, err) }
func (r *result) Settled(_ uint64, err error)                   { r.set("ok", err) }

// call makes a request, and runs the cluster without letting time pass. It sets the callbacks.
func (c *testCluster) call(n *testNode, a request.Request) *result {
	r := &result{}
	switch a := a.(type) {
	case *request.Append:
		for i := range a.Appends {
			a.Appends[i].To = r
		}
	case *request.Settle:
		for i := range a.Settles {
			a.Settles[i].To = r
		}
	}
	callbacks := []any{
		func(err error) { r.set("ok", err) },
		func(delayed bool) { r.set(delayed, nil) },
		func(v []core.ReadAnswer) { r.set(len(v[0].Batches), v[0].Err) },
		func(v core.Found, err error) { r.set(v.Offset, err) },
		func(v core.Tracking, err error) { r.set(v.Offsets, err) },
		func(v core.Survey, err error) { r.set(v, err) },
		func(v core.Offset, err error) { r.set(v, err) },
		func(v core.ProgressReport) { r.set(v, nil) },
		func(v *core.TierFigures, err error) { r.set(v != nil, err) },
		func(v []*core.TierFigures) { r.set(len(v), nil) },
		func(v core.QueueInfo, err error) { r.set(fmt.Sprint(v.Ready, v.Lent, len(v.Consumers)), err) },
		func(v int64, err error) { r.set(v, err) },
		func(_ *core.Stream, err error) { r.set("ok", err) },
		func(_ core.Revision, err error) { r.set("ok", err) },
		func(v core.Leaving, err error) { r.set(v.Copies, err) },
		func(v core.Remains, err error) { r.set(v.Living, err) },
		func(v []byte, err error) { r.set(string(v), err) },
	}
	own := reflect.New(reflect.TypeOf(a).Elem()) // the caller may use a again
	own.Elem().Set(reflect.ValueOf(a).Elem())
	for _, callback := range callbacks {
		if done := own.Elem().FieldByName("Done"); done.IsValid() && done.Type() == reflect.TypeOf(callback) {
			done.Set(reflect.ValueOf(callback))
		}
	}
	c.notify(n, Event{Kind: Asked, Ask: own.Interface().(request.Request)})
	return r
}

// notify passes events to a node, and runs the cluster without letting time pass.
func (c *testCluster) notify(n *testNode, events ...Event) {
	n.inbox = append(n.inbox, events...)
	c.settle()
}

// produce appends one record, and asks for an acknowledgment of its commit.
func (c *testCluster) produce(n *testNode, id core.StreamID, value ...byte) *result {
	return c.call(n, &request.Append{Appends: []core.Append{{Stream: id, Ack: core.AckCommit, Records: []core.Record{{Stamp: -1, Value: value}}}}})
}

// defineQueue is like define for a queue.
func (c *testCluster) defineQueue(name string, p core.Policy, at ...core.NodeID) core.StreamID {
	return c.create(core.Definition{Name: name, Policy: p, At: at, Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}})
}

// subscribe attaches a consumer whose ID is that of its queue.
func (c *testCluster) subscribe(n *testNode, id core.StreamID, credit int32) *testConsumer {
	c.t.Helper()
	consumer := &testConsumer{}
	c.check("attached", c.call(n, &request.Attach{Holder: consumer, Args: &core.Attach{Stream: id, Consumer: core.ConsumerID(id), Messages: credit}}), "ok")
	return consumer
}

func (c *testCluster) acknowledge(n *testNode, id core.StreamID, o core.Offset) *result {
	return c.call(n, &request.Settle{Settles: []core.Settle{{Stream: id, Consumer: core.ConsumerID(id), Verdicts: []core.Verdict{{From: o, To: o, Outcome: core.Accept}}}}})
}

// inspect returns the numbers of ready messages, of unacknowledged ones, and of consumers.
func (c *testCluster) inspect(n *testNode, id core.StreamID) *result {
	return c.call(n, &request.Inspect{Args: &core.InspectAsk{Stream: id}})
}

// watchMessages returns a counter of the messages of one type that match. It replaces drop.
func watchMessages[M core.Message](c *testCluster, match func(from, to core.NodeID, m M) bool) *int {
	count := new(0)
	c.drop = func(from core.NodeID, s Send) bool {
		if m, ok := s.Msg.(M); ok && match(from, s.To, m) {
			*count++
		}
		return false
	}
	return count
}

// cutLink drops the messages between two nodes. It replaces drop.
func (c *testCluster) cutLink(a, b core.NodeID) {
	c.drop = func(from core.NodeID, s Send) bool { return from == a && s.To == b || from == b && s.To == a }
}

// cutNode drops all messages of a node. It replaces drop.
func (c *testCluster) cutNode(id core.NodeID) {
	c.drop = func(from core.NodeID, s Send) bool { return from == id || s.To == id }
}

// dropReplication drops the replication messages of a stream to some nodes. It replaces drop.
func (c *testCluster) dropReplication(id core.StreamID, to ...core.NodeID) {
	c.drop = func(_ core.NodeID, s Send) bool {
		m, ok := s.Msg.(*core.Replicate)
		return ok && m.Stream == id && slices.Contains(to, s.To)
	}
}

// logged returns how often a node has logged a message.
func (n *testNode) logged(message string) (count int) {
	for _, m := range n.log {
		if m == message {
			count++
		}
	}
	return count
}

// lastWrite returns the last write of a stream that matches, or the zero value.
func (n *testNode) lastWrite(id core.StreamID, match func(core.Write) bool) core.Write {
	for _, w := range slices.Backward(n.writes) {
		if w.Stream == id && match(w) {
			return w
		}
	}
	return core.Write{}
}

// kill ends some processes, and tells the others. No time passes.
func (c *testCluster) kill(nodes ...*testNode) {
	for _, n := range nodes {
		n.down = true
		for _, other := range c.nodes {
			other.inbox = append(other.inbox, Event{Kind: LinkDown, Peer: n.cfg.Self, Gone: true})
		}
	}
	c.settle()
}

// restart starts the next process of a killed node, and connects it. No time passes. change may be nil.
func (c *testCluster) restart(n *testNode, change func(*Config)) {
	c.t.Helper()
	cfg := n.nextConfig()
	if change != nil {
		change(&cfg)
	}
	var err error
	if n.Shard, err = New(cfg); err != nil {
		c.t.Fatal(err)
	}
	n.down, n.log, n.inbox, n.view = false, nil, []Event{{Kind: Tick}}, publishedView{streams: map[string]*core.Stream{}}
	for _, other := range c.nodes {
		if other != n && !other.down {
			n.inbox, other.inbox = append(n.inbox, Event{Kind: LinkUp, Peer: other.cfg.Self}), append(other.inbox, Event{Kind: LinkUp, Peer: cfg.Self})
		}
	}
	c.settle()
}

// nextConfig returns the configuration of a node's next process, with what its disk contains.
func (n *testNode) nextConfig() Config {
	cfg, streams := n.cfg, map[core.StreamID]core.Recovered{}
	for _, w := range n.writes {
		if w.Remove {
			delete(streams, w.Stream)
		}
		if r := streams[w.Stream]; !w.Remove || w.State != nil {
			streams[w.Stream] = core.Recovered{Stream: w.Stream, Road: w.Road, State: *cmp.Or(w.State, &r.State),
				Checkpoint: cmp.Or(w.Checkpoint, w.Install, r.Checkpoint), Start: max(r.Start, w.Trim)}
		}
	}
	cfg.Self.Incarnation, cfg.Disk = cfg.Self.Incarnation+100, core.DiskReport{Cluster: cfg.Cluster, SameBoot: true, Version: n.meta.Version}
	for _, id := range slices.Sorted(maps.Keys(streams)) {
		r := streams[id]
		r.Tail = slices.DeleteFunc(slices.Clone(n.stored[id].entries), func(e core.Entry) bool { return r.Checkpoint != nil && e.Index <= r.Checkpoint.Index })
		cfg.Disk.Streams = append(cfg.Disk.Streams, r)
	}
	return cfg
}

// recoveredIn returns what a process finds of a stream on its disk.
func recoveredIn(cfg *Config, id core.StreamID) *core.Recovered {
	return &cfg.Disk.Streams[slices.IndexFunc(cfg.Disk.Streams, func(r core.Recovered) bool { return r.Stream == id })]
}

// checkReplicas checks that exactly the given nodes have a stream, and that they have applied the same entries.
func (c *testCluster) checkReplicas(id core.StreamID, end core.Offset, at ...core.NodeID) {
	c.t.Helper()
	var found []core.NodeID
	var first Digest
	for _, n := range c.nodes {
		for _, d := range n.Digests() {
			if d.Stream == id && !d.Bare && !n.down {
				found, first = append(found, n.cfg.Self.Node), cmp.Or(first, d)
				c.check(fmt.Sprint("end, index and state on node ", n.cfg.Self.Node), []any{d.Next, d.Done, d.Sum}, []any{end, first.Done, first.Sum})
			}
		}
	}
	c.check("replicas", found, at)
}
