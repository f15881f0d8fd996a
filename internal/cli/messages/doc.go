// Package messages implements trine produce and trine consume.
//
// Both transfer batches through the routes that package bulk defines. Start with [Produce] and [Consume].
// output.go decides when a consumed message may be acknowledged.
package messages
