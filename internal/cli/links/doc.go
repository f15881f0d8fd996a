// Package links implements trine link, which manages standby clusters and migrations from other brokers. Start with
// links.go; request.go makes commands survive the failure of a node.
package links
