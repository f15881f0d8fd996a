// Package jobs decides which node runs a job, which is a shovel, a federation link or a link to another cluster. It
// also defines how a failing shovel or federation link is reported to the cluster. Start with placement.go.
//
// A node runs a job while it owns the job's claim, a document in the cluster metadata. The cluster deletes the claims
// of a node that it declares failed.
//
// Packages links and transfer write their claims themselves, because they restart a job differently. A link gets a new
// claim for each run, which fences the metadata changes of the previous run. A transfer keeps its claim and its node.
package jobs
