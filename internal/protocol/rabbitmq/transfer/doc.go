// Package transfer is the runtime of shovels and federation links. A transfer consumes messages from one broker and
// publishes them to another, either of which can be the local cluster.
//
// The Supervisor runs each transfer on one node and restarts it after a failure. A Mover forwards the messages.
// A transfer runs only with the Consent of a user. Start with Spec.
package transfer
