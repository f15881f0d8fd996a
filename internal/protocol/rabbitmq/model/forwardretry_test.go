package model

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/forward"
)

func TestOnlyAtLeastOnceKeepsADeadLetterWithoutACompleteRoute(t *testing.T) {
	for _, strategy := range []string{"at-most-once", "at-least-once"} {
		for _, row := range []struct {
			name, commands string
			routed         bool // to the queue dead
			missingStore   bool
		}{
			{"no exchange", "sync", false, false},
			{"no binding", "exchange dlx fanout", false, false},
			{"complete route", "exchange dlx fanout; bind dlx dead -", true, false},
			{"partial route", "exchange dlx fanout; bind dlx dead -; exchange later x-delayed-message x-delayed-type=fanout; " +
				"bind dlx later - to-exchange", true, true},
		} {
			run(t, func(f *fixture, c *conn) {
				c.must("queue dead; queue q x-queue-type=quorum x-overflow=reject-publish x-dead-letter-exchange=dlx x-dead-letter-strategy=" +
					strategy + "; " + row.commands)
				if row.missingStore {
					f.put(core.Change{Stream: f.b.view.Store(topology.Delays, "/", "later").Stream.Name})
				}
				var results []error
				fw := core.Forward{Stream: f.queue("q").Stream, Why: core.ForwardRejected, Record: c.message(parseCommand("publish - q a x-delay=100")).Record}
				f.onLoop(func() { f.b.forwarder.forward(fw, func(err error) { results = append(results, err) }) })
				wantResult, wantStored := "[<nil>]", 0
				if strategy == "at-least-once" && (!row.routed || row.missingStore) {
					wantResult = "[*routes the message to no queue*]"
				} else if row.routed {
					wantStored = 1
				}
				f.equal(strategy+", "+row.name+": results", results, wantResult)
				f.equal(strategy+", "+row.name+": dead letters", len(f.records(f.queue("dead"))), wantStored)
			})
		}
	}
}

func TestDelayedMessageCanBeRoutedToAHistoryOnly(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("exchange x x-delayed-message x-delayed-type=fanout; exchange history x-recent-history; bind x history - to-exchange; " +
			"publish x - a x-delay=100")
		f.advance(100)
		c.must("queue late; bind history late -")
		f.stored("late", "a")
	})
}

func TestPublishOnceCountsOnlyStoredMessages(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q")
		target := forward.Target{Stream: f.queue("q").Stream, Record: c.message(parseCommand("publish - q a")).Record}
		f.failNext("append", failure(core.NotExist), nil, failure(core.Unavailable))
		var results []error
		f.onLoop(func() {
			f.b.forwarder.publishOnce(slices.Repeat([]forward.Target{target}, 3), func(err error) { results = append(results, err) })
		})
		f.equal("results", results, []error{failure(core.Unavailable)})
		f.equal("counted messages", f.b.opts.Traffic.Total().In.Messages, 1)
	})
}

// With the same sequence on every node, the exchanges that route by chance would favor the same queues.
func TestRandomRoutingDependsOnTheSeed(t *testing.T) {
	draws := func(seed byte) string {
		var s randomSource
		s.seed(bytes.NewReader(bytes.Repeat([]byte{seed}, 8)))
		return fmt.Sprint(s.next(), s.next())
	}
	equal(t, "numbers for the same seed", draws(1), draws(1))
	equal(t, "different seeds give the same numbers", draws(1) == draws(2), false)
}

func TestDeletionKeepsDeadLettersEvenOnAFullDisk(t *testing.T) {
	for _, row := range []struct {
		command    string
		full, kept bool
	}{
		{"delete q", false, true},
		{"delete q if-unused", false, true},
		{"delete q if-unused", true, true},
		{"delete q", true, true},
		{"purge q; delete q", false, false},
	} {
		run(t, func(f *fixture, c *conn) {
			f.put(policyChange(`"overflow":"reject-publish","dead-letter-exchange":"none","dead-letter-strategy":"at-least-once"`))
			c.must("queue q durable; publish - q a; consume q credit=1; reject 0; detach")
			if row.full {
				f.fillDisks(1)
			}
			c.must(row.command)
			f.equal(fmt.Sprintf("%+v", row), f.api.keptDeadLetters, row.kept)
		})
	}
}

func TestRemnantRoutesDeadLettersLikeItsQueue(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue dead; exchange dlx fanout; bind dlx dead -; queue q x-dead-letter-exchange=dlx")
		remnant := *f.queue("q").Stream
		remnant.Name = remnant.ToRemnant(1).To
		fw := core.Forward{Stream: &remnant, Why: core.ForwardRejected, Record: c.message(parseCommand("publish - q a")).Record}
		c.must("delete q")
		f.onLoop(func() { f.b.forwarder.forward(fw, func(error) {}) })
		f.stored("dead", "a")
	})
}

func TestRemnantIsDeletedWithItsVirtualHost(t *testing.T) {
	for vhost, kept := range map[string]bool{"/": false, "other": true} {
		run(t, func(f *fixture, c *conn) {
			c.must("queue q durable")
			c.disconnect()
			deletion := f.queue("q").Stream.ToRemnant(1)
			deletion.Alter.Queue.IdleMs = 0 // as if it waited for a target
			f.put(deletion, topology.PutHost("other", topology.HostDoc{}))
			f.put(f.hostRemoval(vhost)...)
			f.equal("remnant exists after deleting "+vhost, f.node.Streams().Lookup(deletion.To) != nil, kept)
		})
	}
}
