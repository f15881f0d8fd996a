// Package dedup is the publishing side of deduplication in RabbitMQ's stream protocol. A connection creates a
// [Publisher] for each publisher that has a reference, and calls [Query] to answer QueryPublisherSequence.
//
// The stream itself tracks the highest publishing ID of each reference (see core.Tracking). A Publisher confirms
// entries at or below that ID without storing them, and appends the others in batches. Each batch names the ID that
// it expects the stream to have, which is the last ID of the batch before it. Batches can therefore be pipelined, yet
// none can overtake a failed one, whose retry would then be mistaken for a duplicate.
//
// If the stream has another ID, for example because a second connection uses the same reference, the Publisher queries
// the committed ID and starts again from there.
package dedup
