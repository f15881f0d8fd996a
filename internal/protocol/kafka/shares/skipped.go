package shares

import (
	"fmt"

	"trine/internal/front/events"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/sharegroup/inflight"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/util/english"
)

// skippedCause is the Cause of the events about records that have reached the delivery limit.
const skippedCause = "delivery_limit"

// skippedEvent describes records that a share group no longer delivers. They remain in their partition.
func skippedEvent(group, stream string, s inflight.Skipped) events.Event {
	topic, partition, _ := topics.SplitStreamName(stream)
	text := fmt.Sprintf("share group %q skipped %s after too many deliveries; to read, run: trine consume %s --protocol kafka -p %d -o %d:%d",
		group, english.Count(s.Records, "record"), topic, partition, s.First, s.Last+1)
	return events.Event{Kind: events.EventLoss, Protocol: string(interop.Name), Text: text, Cause: skippedCause, Certain: true}
}
