package model

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/protocol/rabbitmq/topology"
)

// auditRecords enables the audit log. Its result returns the records since it was last called.
func (f *fixture) auditRecords() func() []string {
	var all []string
	f.audit.Subscribe(func(r audit.Record) {
		text := fmt.Sprint(r.QualifiedUser(), " ", r.Operation, " ", r.Object, " ", r.Outcome, " ", r.Reason, strings.ReplaceAll(r.DetailText(), `"`, ""))
		if text = strings.TrimRight(text, " "); r.Routine {
			text += " (routine)"
		}
		all = append(all, text)
	})
	return func() (records []string) {
		records, all = all, nil
		return records
	}
}

func TestAuditLogHasChangesAndFailuresOnly(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue early")
		unaudited := c.Auditor().Prepare(f.queueRemoval(f.queue("early")))
		records := f.auditRecords()
		unaudited(nil)
		f.expect("change that began without an audit log", records())
		for _, row := range [][]string{
			{"queue q durable x-max-length=5", "ann queue.create {queue q /} success arguments=x-max-length=5; durable=true; type=classic"},
			{"queue q durable x-max-length=5"}, {"queue " + ReplyQueue + ".gone"}, {"reply-queue"},
			{"queue q", "ann queue.create {queue q /} failure PRECONDITION_FAILED*"},
			{"queue amq.q", "ann queue.create {queue amq.q /} denied ACCESS_REFUSED*"},
			{"queue - exclusive", "ann queue.create {queue amq.gen-* /} success durable=false; exclusive=true; type=classic (routine)"},
			{"temporary t", "ann queue.create {queue t /} success * (routine)"},
			{"temporary q", "ann queue.create {queue q /} failure RESOURCE_LOCKED*"},
			{"exchange x direct internal", "ann exchange.create {exchange x /} success durable=false; internal=true; type=direct"},
			{"exchange x direct internal"}, {"exchange y - passive"},
			{"bind x q k b=secret a=1", "ann binding.create {binding x /} success arguments=a, b; destination=q; destination_type=queue; routing_key=k"},
			{"bind x q k a=1 b=secret"},
			{"bind x t -", "ann binding.create {binding x /} success *routing_key= (routine)"},
			{"unbind x t k to-exchange", "ann binding.delete {binding x /} success destination=t; destination_type=exchange; routing_key=k"},
			{"purge q", "ann queue.purge {queue q /} success"}, {"purge t", "ann queue.purge {queue t /} success (routine)"},
			{"delete y", "ann queue.delete {queue y /} success"}, {"delete-exchange y", "ann exchange.delete {exchange y /} success"},
		} {
			c.send(row[0])
			f.equal(row[0]+": results", len(c.take()), 1)
			f.expect(row[0], records(), row[1:]...)
		}
		c.Auditor().Record("queue.delete", "q", failure(core.Denied))
		c.Auditor().RecordBinding("binding.create", Binding{Source: "x"}, nil)
		c.Auditor().Prepare(f.queueRemoval(f.queue("q")))(nil)
		c.Auditor().Prepare(append([]core.Change{{Key: topology.BindingKey("/", "x", true, "t", "", nil)}}, policyChange(""),
			topology.AddBinding(f.b.view.Exchange("/", "x"), f.queue("q"), "new", nil)))(failure(core.Conflict))
		f.expect("records of the protocol", records(), "ann queue.delete {queue q /} denied *", "ann binding.create {binding x /} success *",
			"ann queue.delete {queue q /} success", "ann binding.delete {binding x /} failure *", "ann binding.create {binding x /} failure *routing_key=new")
		release := f.delayNext("put")
		c.do("delete-exchange x")
		c.do("close-channel; close-channel", "finished", "finished")
		release(nil)
		f.expect("abandoned change", records(), "ann exchange.delete {exchange x /} failure "+audit.UnknownResult)
	})
}
