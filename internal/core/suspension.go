package core

import "fmt"

// A process that is declared failed loses its leaderships at once. If it is only silent, its clients may still be
// connected, so it is suspended: the metadata keeps what those connections own.
//
//	       silent for the failure timeout               exited, or SuspensionLimit has passed
//	alive ────────────────────────────────▶ suspended ─────────────────────────────────────────▶ ended
//	      ◀─────────── registers again ────
//
// Any node may remove what a suspended process owns, so that a client that has moved need not wait.

// SuspensionPrefix is the prefix of every SuspensionKey.
const SuspensionPrefix = "cluster/suspended/"

// SuspensionLimit is how long a process stays suspended.
const SuspensionLimit = 15 * Second

// AllConnections is the Owner.Conn of something that the connections of a process share.
const AllConnections = 1<<64 - 1

// SuspensionKey returns the key of the document that exists while a node's process is suspended. That process owns it.
func SuspensionKey(n NodeID) string { return fmt.Sprint(SuspensionPrefix, int(n)) }

// Lost is what a process owned, and what was removed while it was declared failed.
type Lost struct {
	Streams   []*Stream
	Documents []Document // as they were before their removal
}
