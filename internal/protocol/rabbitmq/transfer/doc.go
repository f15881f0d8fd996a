// Package transfer is the runtime of shovels and federation links. A transfer consumes messages from one broker and
// publishes them to another, either of which can be the local cluster.
//
// The Supervisor runs each transfer on one node, and a Mover forwards its messages. After a failure, worker.go
// reconnects the transfer, or reopen.go replaces its destination channel if nothing else has failed.
// A transfer runs only with the Consent of a user. Start with Spec.
package transfer
