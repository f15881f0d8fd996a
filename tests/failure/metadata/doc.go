// Package metadata checks changes of the cluster metadata against references that the same cluster produces. Two
// concurrent operations must equal one of their two orders, and a recreated object must equal a new one.
package metadata
