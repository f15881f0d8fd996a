package model

import (
	"encoding/json"
	"testing"

	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth/authtest"
)

func TestEventsStayInOrderBehindASlowAppend(t *testing.T) {
	run(t, func(f *fixture, _ *conn) {
		events, unblock := f.watchEvents(), make(chan struct{})
		f.api.hooks["append"] = []hook{func(proceed func(error)) { <-unblock; proceed(nil) }}
		for _, key := range []string{"first", "second", "third"} {
			f.b.events.publishChange(event{key: key})
			f.b.events.mu.Lock()
			f.equal("a sender is running after "+key, f.b.events.sending, true)
			f.b.events.mu.Unlock()
			events("while the append is blocked")
		}
		close(unblock)
		events("after the append", "first *", "second *", "third *")
		f.b.events.publishChange(event{key: "fourth"})
		events("after the sender has ended", "fourth *")
	}, withEvents)
}

func TestEventTimestampIsInSeconds(t *testing.T) {
	run(t, func(f *fixture, _ *conn) {
		f.watchEvents()
		var fields wire.Fields
		authtest.Must(fields.Read(message.Of(&f.records(f.queue("events"))[0], "events").Props))
		f.equal("seconds and milliseconds", []any{fields.Timestamp, fields.Headers.Int("timestamp_in_ms", 0)}, "[1767225600 1767225600000]")
	}, withEvents)
}

func TestPendingEventIsChargedForEachOfItsQueues(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		for i, name := range []string{"a", "b", "c"} {
			c.must("queue " + name + "; bind amq.rabbitmq.event " + name + " test")
			release := f.delayNext("append")
			f.b.events.publishChange(event{key: "test"})
			f.settle()
			f.equal("pending bytes", f.b.events.pendingBytes, len(wire.Table(nil).PutInt("timestamp_in_ms", 0))+(i+1)*eventOverhead)
			release(nil)
			f.equal("pending bytes after the append", f.b.events.pendingBytes, 0)
		}
	}, withEvents)
}

func TestEmptyChangeHasNoEvents(t *testing.T) {
	run(t, func(f *fixture, _ *conn) {
		f.b.prepareEvents("ops", nil)(nil)
		events := f.watchEvents()
		f.b.prepareEvents("ops", nil)(nil)
		events("empty change")
	}, withEvents)
}

func TestContentsOfAVirtualHostAreReportedOnlyWithItsDeletion(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		host := topology.PutHost("v", topology.HostDoc{})
		f.put(host)
		f.put(authtest.Must(f.b.view.DeclareExchange("v", "x", topology.ExchangeDoc{Type: "direct"}))...)
		c.must("exchange v direct")
		events := f.watchEvents()
		c.must("delete-exchange v")
		events("deletion of an exchange with the same name", "exchange.deleted *name:v *")
		put := func(change core.Change) {
			f.b.ClusterFor("ops").Put([]core.Change{change}, func(_ core.Revision, err error) { f.equal("result", err, nil) })
		}
		put(host)
		events("update", "vhost.updated *")
		put(core.Change{Key: host.Key})
		events("deletion", "exchange.deleted *name:x *", "vhost.deleted *")
	}, withEvents)
}

func TestAutomaticDeletionIsReportedOnlyForOrdinaryQueues(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q auto-delete")
		events, s := f.watchEvents(), *f.queue("q").Stream
		reply := authtest.Must(json.Marshal(topology.Label{Kind: topology.Classic, Reply: true}))
		for labels, want := range map[string][]string{string(s.Labels): {"queue.deleted *name:q *"}, string(reply): nil, "corrupt": nil} {
			s.Labels = []byte(labels)
			f.b.publishAutomaticDeletion(&s)
			events(labels, want...)
		}
	}, withEvents)
}

func TestFailedLoginEventHasAPeerOnlyForAnIPAddress(t *testing.T) {
	run(t, func(f *fixture, _ *conn) {
		events := f.watchEvents()
		for address, peer := range map[string]string{"10.1.2.3:45": "peer_host:{10,1,2,3} peer_port:45 ", "": "", "/run/trine.sock": ""} {
			f.b.events.publishFailedLogin(audit.Record{Operation: audit.Login, User: "bob", Protocol: "http", Address: address})
			events(address, "user.authentication.failure *name:bob "+peer+"protocol:http *")
		}
	}, withEvents)
}
