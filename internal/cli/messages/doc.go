// Package messages implements trine produce and trine consume, and the removal of messages by trine queue get.
//
// Both transfer batches through the routes that package bulk defines. Start with [Produce] and [Consume].
// output.go decides when a consumed message may be acknowledged.
package messages
