// Package metadata is this node's view of the cluster metadata. [Store] applies committed commands to the catalog, answers
// the questions of other components, and publishes the streams in step.View.
//
//	committed command ──Apply──▶ catalog ──Publish──▶ Stream, step.View
//	announcement of a Raft leader ──Learn─────┘
//
// A command takes effect once, even if its proposer sent it several times. The catalog does not record the leaders of Raft
// groups, so these announce themselves, and the newest announcement applies. Only control steps change a Store.
package metadata
