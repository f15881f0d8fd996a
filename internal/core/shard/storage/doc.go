// Package storage writes replicas to the disk: their entries, checkpoints and retention rules. Each shard has one
// [Writer], and they share one [Disk].
//
//	Submit ──▶ in flight ──▶ Flushed
//	   ▲           └──disk full──▶ rejected ──after a pause, in the original order──┐
//	   └────────────────────────────────────────────────────────────────────────────┘
//
// The writes of one replica reach the disk in order, so later ones wait behind a rejected one. Consumers must nevertheless
// be able to free the space of a full disk. Their acknowledgments may use the disk's whole reserve, and three rules keep
// batches from blocking them:
//
//   - A stream that cannot commit without full disks rejects new messages at its leader, before the disks do.
//   - Its replicas store the batches that were already accepted in the first half of the reserve.
//   - Streams with the state of consumers (interop.Idiom.ConsumerState) keep accepting batches. They may use the first
//     half of the reserve, and another quarter while they cannot commit without full disks.
//
// A checkpoint lets the entries below it leave memory. It is due when the tail exceeds Disk.TailBytes, when it exceeds its
// share of Disk.TailsBytes, or when it is old, because the disk deletes and compacts only what a checkpoint covers.
// It is also due when the replica has become idle, when a queue's backlog has shrunk, and after a change of its manifest.
// A large checkpoint waits until enough has changed to justify its size (shrink.go).
//
// A queue that ends with this process writes only the messages that it still has at a checkpoint (volatile.go).
//
// A large queue is encoded and decoded outside the loop, and only a copy-on-write snapshot of its last checkpoint stays in
// memory (snapshot.go). The memory of all applied states has a limit (statelimit.go).
// The metadata can be large, so its checkpoint is encoded over several steps, during which it applies no commands.
package storage
