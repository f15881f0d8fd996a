package model

import (
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

func TestUserIDAndExpirationAreBothChecked(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		for _, row := range [][3]string{
			{"ann", "10", "<nil>"},
			{"bob", "10", "PRECONDITION_FAILED - user_id property set to 'bob' but authenticated user was 'ann'"},
			{"ann", "soon", "PRECONDITION_FAILED - invalid expiration 'soon'*"},
		} {
			fields := wire.Fields{Flags: wire.HasUserID | wire.HasExpiration, UserID: []byte(row[0]), Expiration: []byte(row[1])}
			f.equal("user-id "+row[0]+", expiration "+row[1], c.CheckProperties(&fields), row[2])
		}
	}, withUsers)
}

// A key of the maximum length has a second permission check, which must not replace the error of an earlier one.
func TestPermittedLongKeyDoesNotBypassTheKeyLimit(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; bind amq.fanout q -")
		c = f.connectBackend(AMQP091, "write exchange amq.fanout") // the limit protects the backend
		for _, key := range []string{"k", strings.Repeat("k", wire.ShortMax)} {
			m := c.message(parseCommand("publish amq.fanout " + key + " a other-protocol"))
			for range 257 {
				m.ExtraKeys = append(m.ExtraKeys, []byte("k"))
			}
			c.call(func() { c.p.Publish(m) }, "PRECONDITION_FAILED - message has 257*")
		}
		f.stored("q", "")
	}, withUsers)
}

// Other protocols pass their further keys in ExtraKeys, so a CC header in the record does not route the message.
func TestStoredHeadersOfAShortKeyNeedNoTopicPermission(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; queue secret; bind amq.topic q k; bind amq.topic secret secret")
		f.put(authtest.Must(auth.PermitTopic(auth.Topic{User: "ann", Tenant: "/", Exchange: "amq.topic", Write: "^k$"})))
		m := c.message(parseCommand("publish amq.topic k a CC=secret, other-protocol"))
		c.call(func() { c.p.Publish(m) }, "ACCESS_REFUSED - write access to topic 'secret'*")
		m.ExtraKeys = nil
		c.call(func() { c.p.Publish(m) }, "a accepted")
		f.stored("q", "a")
		f.stored("secret", "")
	}, withUsers)
}

func TestBatchForAFixedQueueIsChargedUntilItIsStored(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue s x-queue-type=stream")
		release := f.delayNext("append")
		c.call(func() {
			a := core.Append{Records: []core.Record{{Value: []byte("ab")}, {Value: []byte("c")}}}
			c.ch.NewPublisher(PublisherOptions{Queue: f.queue("s")}).Append(a, 2, 3, func(_ core.Appended, err error) { c.done(err) })
		})
		f.equal("charged bytes", c.owed, 3+2*core.EntryOverhead)
		release(nil)
		c.expect("ok")
		in := f.b.opts.Traffic.Total().In
		f.equal("charged bytes, stored messages and stored bytes", []any{c.owed, in.Messages, in.Bytes}, "[0 2 3]")
	})
}

func TestRepeatedCollectionCountsADeliveryOnce(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; consume q; publish - q abc")
		for range 2 {
			f.b.CollectCounters(nil)
			out := f.b.opts.Traffic.Total().Out
			f.equal("delivered messages and bytes", []any{out.Messages, out.Bytes}, "[1 3]")
		}
	})
}

func TestCommitAfterTheExchangeWasDeletedIsCounted(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; exchange x fanout; bind x q -")
		m := c.message(parseCommand("publish x - a"))
		m.SaveRoute = &SavedRoute{}
		c.call(func() { c.p.Publish(m) })
		c.must("delete-exchange x")
		c.call(func() { c.p.PublishSaved(m, m.SaveRoute) }, "a accepted")
		f.b.CollectCounters(nil)
		f.equal("routed messages", f.b.Counters(AMQP091).Routed, 1)
		f.stored("q", "a")
	})
}

func TestLimitOfZeroCountsAsALimit(t *testing.T) {
	limits := map[string]int{"unlimited": -1, "zero": 0, "one": 1}
	counts := map[string]int{"unlimited": 3, "zero": 4, "one": 5}
	limited := onlyLimited(counts, func(name, _ string) int { return limits[name] }, "max-connections")
	equal(t, "shared counts", limited, "map[one:5 zero:4]")
	equal(t, "local counts", len(counts), 3)
}
