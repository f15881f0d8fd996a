// Package batch collects the messages and settlements of one connection, so that one read of its socket becomes one call
// of the broker API, and tracks them until they have a result. Start with [Batch.Add].
//
// Each append or settlement has a [Group]. The group is open until [Batch.TakeAppends] or [Batch.TakeSettlements], and is
// reused after [Batch.Finish]. A [Barrier] waits for a selection of groups. The connection's lock guards everything.
//
// Invariants:
//   - The records for one stream are submitted in the order in which they were added.
//   - A waiter or callback gets at most one result, and a barrier never waits for a group that was created after it.
//   - A finished group refers to no message, publisher or consumer.
package batch
