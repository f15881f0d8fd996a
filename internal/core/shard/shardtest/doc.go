// Package shardtest provides the environment for tests of the shard's components: a [Node] that is always in a control step,
// and replicas whose [Log] reports what the test sets. No message is delivered, and nothing is written.
package shardtest
