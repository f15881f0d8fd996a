//go:build full

package connected

import (
	"testing"

	"trine/tests/support/matrix"
)

func TestExceptionsAreDocumented(t *testing.T) {
	var cells []string
	for _, row := range rows {
		for _, side := range sides {
			cells = append(cells, row.name+"/"+side)
		}
	}
	exceptions.Check(t, cells, matrix.Describe(columns, column.Name))
}

var exceptions = matrix.Exceptions{
	{Rows: failoverRows, Columns: "isolation-rejected",
		Instead: matrix.Results{"messages meanwhile": "not confirmed|silent|flowing"},
		Reason:  "a node whose peers refuse connections cannot tell that its clients would find a better node",
		Page:    "reference/FAILURES.md", Line: "once per minute if the other nodes refuse connections"},
	{Rows: "set-password/leader delete-user/leader list-queues/leader kafka-*-topic/leader kafka-move-partition/leader " +
		"rocketmq-*-topic/leader rocketmq-disable-group/leader",
		Columns: "isolation-*",
		Instead: matrix.Results{"contradicting nodes": "|disturbed"},
		Reason:  "clients must be able to log in to an isolated node and find its unreplicated queues and partitions",
		Page:    "reference/FAILURES.md", Line: "It also accepts logins, describes queues and topics, and authorizes reads by the metadata that it last received."},
	{Rows: "classic-queue/leader", Columns: "pause-20s isolation-* node-down node-restarted empty-disk new-address",
		Instead: matrix.Results{"messages": "canceled|flowing"},
		Reason:  "the queue is unavailable, and applications that handle basic.cancel expect it then",
		Page:    "reference/FAILURES.md", Line: "They receive `basic.cancel` if the suspension expires or the queue is replaced."},
	{Rows: "local-classic-queue/leader transient-queue/client", Columns: "node-restarted new-address",
		Instead: matrix.Results{"messages": "canceled|flowing"},
		Reason:  "a stopping node closes its connections first, so a client that recovers at once still finds the queue on that node",
		Page:    "reference/FAILURES.md", Line: "A client that reconnects and subscribes to one of its queues before that receives `basic.cancel`."},
	{Rows: "backup/*", Columns: "broken-link*",
		Reason: "every running node must agree to keep acknowledged messages until the backup has read them",
		Page:   "operate/BACKUP.md", Line: "If two nodes cannot reach each other, a backup through either of them fails"},
}

// failoverRows are the cells whose clients must leave an isolated node.
const failoverRows = "mirrored-queue/client quorum-queue/client stream-queue/client single-active-consumer/client " +
	"consumer-priority/client amqp10-links/client stomp-queue/client mqtt-persistent-session/client mqtt-shared-subscription/client " +
	"stomp-queue-policy/client mqtt-queue-policy/client kafka-fetch-session/* kafka-*-member/* kafka-share-session/*"
