package model

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

func withEvents(f *fixture, o *Options) {
	if o.Events.Enabled = true; f.gate != nil {
		o.Gate = f.gate.Gate
	}
}

// watchEvents binds a queue to the event exchange. Its result checks the events since it was last called.
func (f *fixture) watchEvents() func(what string, want ...string) {
	f.admin.must("queue events; bind amq.rabbitmq.event events #")
	seen := 0
	check := func(what string, want ...string) {
		f.t.Helper()
		f.settle()
		all := f.headers("events")
		f.expect(what, all[seen:], want...)
		seen = len(all)
	}
	check("first binding", "binding.created *destination_name:events *")
	return check
}

func TestEventsDescribeWhatClientsDo(t *testing.T) {
	run(t, func(f *fixture, _ *conn) {
		events := f.watchEvents()
		c := f.dial(AMQP091)
		c.Properties = argumentsOf("connection_name=billing client_id=x")
		c.must("login guest guest; open /")
		c.openChannel(3)
		events("handshake", "user.authentication.success map[auth_mechanism:PLAIN * name:guest *peer_host:{127,0,0,1} peer_port:4002 protocol:{0,9,1} ssl:false ssl_cipher: *",
			`connection.created *client_properties:[{<<"connection_name">>,longstr,<<"billing">>} *pid:<trine@node1.1.2.0> *timeout:60 `+
				"timestamp_in_ms:1767225600000 *user_provided_name:billing *", "channel.created *number:3 pid:<trine@node1.1.2.4> *")
		for _, row := range [][]string{
			{"queue q exclusive", "queue.created *name:q owner_pid:<trine@node1.1.2.0> *type:rabbit_classic_queue user_who_performed_action:guest vhost:/]"},
			{"queue q exclusive"}, {"consume q get"}, {"detach"},
			{"consume q no-ack tag=mine", "consumer.created map[ack_required:false *consumer_tag:mine *"}, {"detach", "consumer.deleted *"},
			{"subscribe q", "consumer.created map[ack_required:true *"}, {"detach", "consumer.deleted *"},
			{"exchange x topic", "exchange.created *name:x *type:topic *"},
			{"bind x amq.topic k to-exchange", "binding.created *destination_kind:exchange *"},
			{"delete-exchange x", "exchange.deleted *name:x *", "binding.deleted *"},
			{"delete q", "queue.deleted *name:q *action:guest *"},
			{"queue auto auto-delete", "queue.created *owner_pid: *"}, {"delete auto", "queue.deleted *name:auto *action:rmq-internal *"},
			{"queue idle x-expires=9", "queue.created *"}, {"delete idle", "queue.deleted *action:rmq-internal *"},
			{"queue s x-queue-type=stream", "queue.created *"}, {"delete s", "queue.deleted *type:rabbit_stream_queue *action:guest *"},
		} {
			c.must(row[0])
			events(row[0], row[1:]...)
		}
		c.must("consume events credit=0")
		c.call(func() { c.cs.DetachAfterDelivery(nil, c.finished); c.cs.DetachAfterDelivery(nil, c.finished) }, "finished", "finished")
		events("repeated detach", "consumer.created *", "consumer.deleted *")
		f.failNext("define", failure(core.Unavailable))
		f.failNext("put", failure(core.Unavailable))
		f.failNext("attach", failure(core.Unavailable))
		c.script("queue q", unavailable, "exchange x topic", unavailable, "consume events", timedOut)
		c.send("reply-queue")
		c.must("consume " + c.take()[0])
		f.admin.must("consume events credit=0")
		events("failures, replies and local connections")
		c.call(func() { c.ch.Close(nil); c.ch.Release(); c.ch.Release() })
		c.disconnect()
		events("disconnect", "channel.closed *", "connection.closed *")

		c = f.dial(AMQP091)
		c.do("login guest wrong", loginRefused)
		c.disconnect()
		events("wrong password", "user.authentication.failure *error:invalid credentials name:guest peer_host:{127,0,0,1} peer_port:4003 *")
		for _, p := range []Protocol{MQTT310, MQTT311, MQTT50} {
			c = f.dial(p)
			c.Properties = argumentsOf("client_id=sensor")
			c.must("open /")
			c.openChannel(1)
			events(p.String(), "user.authentication.success *", `connection.created *client_properties:[{client_id,longstr,<<"sensor">>}] *`)
		}
		f.resign()
		f.admin.must("queue auto auto-delete; delete auto")
		events("deletion on another node than the caretaker", "queue.created *")
	}, withEvents)
}

func TestEventsDescribeChangesOfDefinitions(t *testing.T) {
	run(t, func(f *fixture, _ *conn) {
		events := f.watchEvents()
		change := func(c core.Change, want ...string) {
			t.Helper()
			f.b.ClusterFor("ops").Put([]core.Change{c}, func(_ core.Revision, err error) { f.equal("result", err, nil) })
			events(c.Key, want...)
		}
		setAndClear := func(c core.Change, set []string, cleared ...string) {
			t.Helper()
			change(c, set...)
			change(core.Change{Key: c.Key}, cleared...)
		}
		change(topology.PutHost("v", topology.HostDoc{Tags: []string{"a", "b"}}),
			"vhost.created map[default_queue_type:undefined description: name:v protected_from_deletion:false tags:[a b] *action:ops]")
		setAndClear(f.hostLimit("v", topology.QueuesMax, new(5)), []string{"parameter.set *value:map[max-queues:5] *", "vhost.limits.set map[max-queues:5 *"},
			"parameter.cleared map[component:vhost-limits *", "vhost.limits.cleared *")
		change(authtest.Must(f.b.view.DeclareExchange("v", "x", topology.ExchangeDoc{Type: "direct"}))[0], "exchange.created *vhost:v]")
		setAndClear(topology.PutHost("v", topology.HostDoc{}), []string{"vhost.updated *"}, "exchange.deleted *", "vhost.deleted *")
		policy := policyChange(`"expires":1000000`)
		setAndClear(policy, []string{"policy.set map[definition:map[expires:1000000] name:p *"}, "policy.cleared *")
		policy.Key = topology.OperatorKey("/", "p")
		setAndClear(policy, []string{"parameter.set map[component:operator_policy *", "policy.set *"}, "parameter.cleared *", "operator.policy.cleared *")
		setAndClear(core.Change{Key: topology.ParameterKey("/", "shovel", "s"), Value: []byte(`{"uri":"secret"}`)},
			[]string{"parameter.set map[component:shovel name:s timestamp_in_ms:1767225600000 user_who_performed_action:ops vhost:/]"}, "parameter.cleared *")

		bob := auth.Account{Name: "bob", Hash: authtest.Must(auth.HashOf("old", f.b.opts.Rand))}
		change(authtest.Must(auth.PutHashed(bob)), "user.created *name:bob *", "user.tags.set *tags:[] *")
		bob.Tags, bob.Limits = []string{"monitoring"}, map[string]int{auth.ChannelsMax: 3}
		change(authtest.Must(auth.PutHashed(bob)), "user.tags.set *tags:[monitoring] *", "user.limits.set map[max-channels:3 *")
		change(authtest.User(bob), "user.password.changed *")
		bob.Hash = auth.Hash{}
		change(authtest.Must(auth.PutHashed(bob)), "user.password.cleared *")
		setAndClear(permit("bob", "c", "w", "r"), []string{"permission.created map[configure:c read:r *user:bob *write:w]"}, "permission.deleted map[timestamp*")
		setAndClear(authtest.Must(auth.PermitTopic(auth.Topic{User: "bob", Tenant: "/", Exchange: "x", Read: "r"})),
			[]string{"topic.permission.created map[exchange:x read:r *"}, "topic.permission.deleted *")
		change(auth.RemoveUser("bob"), "user.deleted *")
	}, withUsers, withEvents)
}

func TestEventsAreDroppedInsteadOfUsingTooMuchMemory(t *testing.T) {
	run(t, func(f *fixture, _ *conn) {
		f.watchEvents()
		dropped := func(want int) {
			t.Helper()
			f.settle()
			n, enabled := f.b.DroppedEvents()
			f.equal("dropped and enabled", []any{n, enabled}, []any{want, true})
		}
		fixed := len(wire.Table(nil).PutString("a", "").PutInt("timestamp_in_ms", 0))
		sized := func(n int) wire.Table { return wire.Table(nil).PutString("a", strings.Repeat("a", n-fixed)) }
		f.b.events.publishActivity("largest", sized(f.b.FrameMax()-eventOverhead))
		dropped(0)
		f.b.events.publishActivity("too large", sized(f.b.FrameMax()-eventOverhead+1))
		dropped(1)
		f.b.events.pendingBytes += maxPendingEventBytes/2 - 100 - eventOverhead
		release := f.delayNext("append")
		f.b.events.publishActivity("last", sized(100))
		dropped(1)
		f.b.events.publishActivity("beyond the limit", nil)
		f.b.events.publishChange(event{key: "change"})
		dropped(2)
		release(failure(core.Unavailable))
		dropped(3)
		f.equal("pending bytes", f.b.events.pendingBytes, maxPendingEventBytes/2-100-eventOverhead)
		f.expect("events", f.headers("events"), "binding.created *", "largest *", "change *")
		f.admin.must("bind amq.rabbitmq.event events other; unbind amq.rabbitmq.event events #")
		f.b.events.publishActivity("unwanted", sized(f.b.FrameMax()))
		dropped(3)
	}, withEvents)
	run(t, func(f *fixture, c *conn) {
		c.do("exchange amq.rabbitmq.event - passive", notFound)
		f.equal("dropped and enabled", fmt.Sprint(f.b.DroppedEvents()), "0 false")
	})
}

func TestEventHeadersAreErlangTerms(t *testing.T) {
	for host, want := range map[string]string{"10.1.2.3": "{10,1,2,3}", "::ffff:10.1.2.3": "{10,1,2,3}", "102::ff": "{258,0,0,0,0,0,0,255}", "pipe": "pipe"} {
		equal(t, host, addressTerm(host), want)
	}
	terms := func(table wire.Table) []any {
		return wire.Value{Type: wire.TypeArray, Raw: fieldTerms(table)}.Any().([]any)
	}
	equal(t, "terms", terms(argumentsOf("n=5 list=a,b").PutTable("t", argumentsOf("on=true s=x"))),
		`[{<<"n">>,long,5} {<<"list">>,array,[{longstr,<<"a">>},{longstr,<<"b">>}]} {<<"t">>,table,[{<<"on">>,bool,true},{<<"s">>,longstr,<<"x">>}]}]`)
	equal(t, "JSON", []any{jsonTable([]byte(`{"n":9007199254740993}`)).Any(), jsonTable([]byte("5"))}, "[map[n:9007199254740993] []]")
	fits := maxTermBytes - len(`{<<"a">>,longstr,<<"">>}`)
	for size, want := range map[int]string{fits: `[{<<"a">>,*">>}]`, fits + 1: `[{<<"b">>,long,1}]`, 2 * maxTermBytes: `[{<<"b">>,long,1}]`} {
		equal(t, fmt.Sprint("terms with a value of ", size, " bytes"), terms(argumentsOf("a="+strings.Repeat("a", size)+" b=1")), want)
	}
}
