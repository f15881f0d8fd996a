// Package reconcile keeps the settings of streams equal to what a protocol's configuration specifies, such as its
// policies, broker modes or topic defaults. Each front end has one [Reconciler], and tells it the [Target] of a stream.
//
// Every node compares a stream with its target when it starts, and whenever either changes. Only the first live node
// corrects differences. The others look again every second while they know of one, so they take over if that node
// fails. Nothing runs while all streams match their targets.
//
// Queue settings and retention follow the target, which has exceptions only for streams from another cluster or release.
// Replication can also be changed on purpose, by an operator or a move. A stream's labels therefore record the
// replication that was last configured, and the stream is changed only if the target differs from that record.
// target.go has these rules, choice.go records an operator's choice, and gradual.go orders the steps of a change.
// flush.go applies the default flush policy, legacy.go decides whether a record can be trusted, and
// reconciler.go has the scheduling.
package reconcile
