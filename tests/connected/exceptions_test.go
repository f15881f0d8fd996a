//go:build full

package connected

import (
	"testing"

	"trine/tests/matrix"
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
		Page:    "COMPATIBILITY.md", Line: "once per minute if the other nodes refuse connections"},
}

// failoverRows are the cells whose clients must leave an isolated node.
const failoverRows = "mirrored-queue/client quorum-queue/client stream-queue/client single-active-consumer/client " +
	"consumer-priority/client amqp10-links/client stomp-queue/client mqtt-persistent-session/client mqtt-shared-subscription/client " +
	"kafka-fetch-session/client kafka-*-member/* kafka-share-session/*"
