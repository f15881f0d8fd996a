package rules

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/backup"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
)

// cluster is one end of a link. It is also the Resolver for the other end, whose streams have the same names.
type cluster struct {
	*fronttest.Broker
	t    *testing.T
	keys []string
	peer *cluster
}

func newPair(t *testing.T, nodes, peerNodes int) (a, b *cluster) {
	a, b = &cluster{Broker: fronttest.New(fronttest.Nodes(nodes)), t: t}, &cluster{Broker: fronttest.New(fronttest.Nodes(peerNodes)), t: t}
	t.Cleanup(a.Close)
	t.Cleanup(b.Close)
	a.peer, b.peer = b, a
	return a, b
}

func (c *cluster) KeepSettled(core.Time, func(error)) { c.t.Error("unexpected call") }

func (c *cluster) Documents(prefix string) (all []core.Document) {
	for _, key := range c.keys {
		if d, ok := c.Cluster().Get(key); ok && strings.HasPrefix(key, prefix) {
			all = append(all, d)
		}
	}
	return all
}

func (c *cluster) SourceDocument(key string) (core.Document, bool) { return c.Cluster().Get(key) }

func (c *cluster) LocalStream(source core.StreamID) *core.Stream {
	for _, s := range c.Streams().List("") {
		if s.ID == source {
			return c.peer.Streams().Lookup(s.Name)
		}
	}
	return nil
}

func (c *cluster) change(change core.Change) core.Revision {
	c.t.Helper()
	change.Copied, c.keys = true, append(c.keys, change.Key)
	revision, err := front.Await(c.t.Context(), func(done func(core.Revision, error)) { c.Cluster().Put([]core.Change{change}, done) })
	if err != nil {
		c.t.Fatal(err)
	}
	return revision
}

func (c *cluster) put(key, format string, args ...any) core.Revision {
	return c.change(core.Change{Key: key, Value: fmt.Appendf(nil, format, args...)})
}

func (c *cluster) define(name string, role core.Role) core.StreamID {
	c.change(core.Change{Define: &core.Definition{Name: name, Policy: core.Single(core.FlushLazy), Role: role}})
	return c.Streams().Lookup(name).ID
}

// copy converts the peer's document and stores the result, which it returns.
func (c *cluster) copy(choice backup.Choice, key string) string {
	var source *core.Document
	if d, ok := c.peer.Cluster().Get(key); ok {
		source = &d
	}
	value, resolved := New(Options{Core: c, Choice: choice}).Document(key, source, c.peer)
	if !resolved {
		return "unresolved"
	}
	if local, _ := c.Cluster().Get(key); string(local.Value) != string(value) {
		c.change(core.Change{Key: key, Value: value})
	}
	return string(value)
}

func expect(t *testing.T, got, format string, args ...any) {
	t.Helper()
	if want := fmt.Sprintf(format, args...); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

var everything backup.Choice

func TestBindingsReferToLocalExchangesAndQueues(t *testing.T) {
	const exchange, key, binding = "amqp/x/%2F/x", "amqp/b/%2F/x/q/q/", `{"source":"x","source_revision":%d,"stream":%d}`
	a, b := newPair(t, 1, 1)
	b.define("other", core.RoleOwn)
	revision, source := a.put(exchange, `{"type":"direct"}`), a.define("amqp/q/%2F/q", core.RoleOwn)
	a.put(key, binding, revision, source)
	expect(t, b.copy(everything, key), "unresolved")
	copied := b.define("amqp/q/%2F/q", core.RoleFollowing)
	b.copy(everything, exchange)
	local, _ := b.Cluster().Get(exchange)
	expect(t, b.copy(everything, key), binding, local.Revision, copied)
	expect(t, a.copy(everything, key), binding, revision, source)
	a.put(exchange, `{"type":"direct"}`) // deleted and declared again: the binding is stale
	expect(t, b.copy(everything, key), "unresolved")
}

func TestSharedTopicsKeepTheStreamThatDeterminesTheirID(t *testing.T) {
	const key = "share/kafka/t"
	a, b := newPair(t, 1, 1)
	b.define("other", core.RoleOwn)
	source, copied := a.define("amqp/q/%2F/t", core.RoleOwn), b.define("amqp/q/%2F/t", core.RoleFollowing)
	a.put(key, `{"version":1,"logs":[{"id":%d}]}`, source)
	expect(t, b.copy(everything, key), `{"first":%d,"logs":[{"id":%d}],"version":1}`, source, copied)
	expect(t, a.copy(everything, key), `{"version":1,"logs":[{"id":%d}]}`, source)
}

func TestBrokersKeepTheirLayoutAfterASmallerClusterWasThePrimary(t *testing.T) {
	for _, c := range []struct{ name, large, small string }{
		{"broker-3", `{"mode":"sync"}`, `{"away":true,"mode":"sync","nodes":[1]}`},
		{"broker-2", `{"mode":"sync","nodes":[2,3]}`, `{"mode":"sync","nodes":[1]}`},
		{"named", `{"mode":"dledger","nodes":[3,2,1],"minZones":2}`, `{"configuredMinZones":2,"minZones":1,"mode":"dledger","nodes":[1]}`},
	} {
		key := "rocket/group/" + c.name
		large, small := newPair(t, 3, 1)
		nodes := large.Cluster().Nodes()
		for i := range nodes {
			nodes[i].Rack = fmt.Sprint("zone-", i)
		}
		large.SetNodes(nodes)
		large.put(key, "%s", c.large)
		expect(t, small.copy(everything, key), "%s", c.small)
		expect(t, small.copy(everything, key), "%s", c.small)
		expect(t, large.copy(everything, key), "%s", c.large)
	}
	large, small := newPair(t, 3, 1)
	small.put("rocket/group/broker-3", `{"derived":true,"away":true,"nodes":[1],"mode":"single"}`)
	expect(t, large.copy(everything, "rocket/group/broker-3"), "")
	small.put("rocket/group/broker-3", `{"nodes":[1],"mode":"async"}`) // an operator has changed the mode
	expect(t, large.copy(everything, "rocket/group/broker-3"), `{"mode":"async"}`)
	queue := New(Options{Core: large}).Definition(core.Definition{Name: "rocket/t/broker-3/0", At: []core.NodeID{1}})
	expect(t, fmt.Sprint(queue.At), "[3]")
}

func TestSelectionsLeaveTheStandbysOwnTopicsAlone(t *testing.T) {
	const topic = `{"parts":[{"group":"broker-1","numbers":[%s]}]}`
	choice := backup.Choice{Topics: []string{"*"}}
	a, b := newPair(t, 1, 1)
	b.define("kafka/own/0", core.RoleOwn)
	b.put("kafka/topic/own", "the standby's")
	expect(t, b.copy(choice, "kafka/topic/own"), "the standby's")
	a.put("kafka/topic/own", "the primary's")
	expect(t, b.copy(choice, "kafka/topic/own"), "the standby's")

	a.put("rocket/topic/t", topic, "1")
	expect(t, b.copy(choice, "rocket/topic/t"), topic, "16777215")
	a.put("rocket/topic/t", topic, "1,2")
	expect(t, b.copy(choice, "rocket/topic/t"), topic, "16777215,16777214")
	expect(t, a.copy(choice, "rocket/topic/t"), topic, "1,2")
}

func TestSelectionsCreateOnlyMissingRequirements(t *testing.T) {
	_, b := newPair(t, 1, 1)
	b.put("amqp/x/%2F/own", "the standby's")
	err := New(Options{Core: b, Choice: backup.Choice{Queues: []string{"*"}, Host: "/"}}).provide(t.Context(), requirements{Documents: map[string][]byte{
		"amqp/x/%2F/own": []byte("copied"), "amqp/x/%2F/new": []byte("copied"),
		"gate/user/intruder": []byte("copied"), "amqp/x/other/new": []byte("copied")}})
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{"amqp/x/%2F/own": "the standby's", "amqp/x/%2F/new": "copied",
		"gate/user/intruder": "", "amqp/x/other/new": ""} {
		d, _ := b.Cluster().Get(key)
		expect(t, string(d.Value), "%s", want)
	}
}
