// Package driver runs the engine in package standby on a real node. Its [Driver] is the links.Driver of standby links.
//
// On every node, the Driver answers the other cluster's requests (server.go), turns clients away while the cluster is
// not the primary (gate.go) or refers them there (referral.go), and serves what a rejoin has set aside (lost.go). The
// node that holds the link's claim also has a runner, which contains the standby.Worker. env.go and peer.go connect the
// worker to the local node and to the other cluster. Package rules describes what the worker copies.
//
// A link is created on the standby (create.go), which leaves an offer with a new secret on the primary
// (registration.go). The primary creates its end when the standby first uses that secret, so a failed attempt changes
// nothing there.
package driver
