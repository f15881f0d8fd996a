package backup

import (
	"testing"
	"testing/synctest"

	"trine/internal/core"
)

func TestRestoreOfAQueueCreatesItsMissingVirtualHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, c := newCluster(t), newCluster(t)
		for _, name := range []string{"amqp/q/deleted/a", "amqp/q/deleted/b", "amqp/q/kept/a"} {
			source.define(core.Definition{Name: name, Policy: core.Majority(3), Queue: queueSettings()})
		}
		c.put(doc("amqp/v/kept", `{"tracing":true}`))
		restored := c.restore(source.backup(Choice{}), Wish{Choice: Choice{Queues: []string{"a", "b"}}})
		expectNotes(t, restored, `created virtual host "deleted"`)
		expect(t, "missing virtual host", c.value("amqp/v/deleted"), "{}")
		expect(t, "existing virtual host", c.value("amqp/v/kept"), `{"tracing":true}`)
	})
}
