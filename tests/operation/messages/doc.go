// Package messages tests trine produce and trine consume against a three-node cluster, together with the clients of
// each protocol, closed pipes, signals and the loss of a node.
package messages
