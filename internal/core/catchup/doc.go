// Package catchup transfers committed log entries to replicas that lag behind or are corrupt. It uses the bandwidth
// left free by live traffic, without building a queue in front of that traffic.
//
// Each node has one [Receiver] and one [Sender]. Package shard passes events to them, and carries out the actions
// that their Poll methods return:
//
//	Receiver                                        Sender
//	Start ───── core.Fill: a range of entries ────▶ Request ─▶ Read ─▶ Loaded
//	Receive ◀── core.Filled: one piece of it ────── Poll, as far as the window allows
//	Poll ────── core.FillAck, once there is room ─▶ Acked
//	  └─▶ Write ─▶ Written ─▶ Finished
//
// The sender has one congestion window for each peer, which follows the delay of the acknowledgments (window.go). The
// receiver delays acknowledgments to enforce its memory budget and its rate limit. It writes entries in batches, one at a
// time, so the journal determines its share of the disk.
//
// A piece has 8 to 256 KiB, and a larger entry is sent in fragments. Streams take turns of 4 MiB. The receiver writes up
// to 1 MiB at a time, and large transfers bypass the write-ahead log.
//
// A window grows until the queuing delay reaches a target, and shrinks above it. If live traffic keeps a link full, a
// transfer slows down but does not stop. The target is the largest of these values:
//
//   - A quarter of the round-trip time.
//   - The jitter of the round trips, so that overloaded nodes do not starve a transfer. Above a round-trip time of 20 ms,
//     the time to send 16 KiB at the window's rate is added, so that a slow link does not go idle between bursts of live
//     traffic.
//   - 0.5 ms, or 5 ms if no client has written to the sender's node for a second.
//
// Start reading at [Transfer], which decides what a replica keeps and what it fetches.
package catchup
