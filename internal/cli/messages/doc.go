// Package messages implements trine produce and trine consume.
//
// Both transfer batches through the routes that package bulk defines. Start with [Produce] and [Consume].
// output.go decides when a consumed message counts as written, which is when it may be acknowledged.
package messages
