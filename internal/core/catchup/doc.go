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
// receiver delays acknowledgments to enforce its memory budget and its rate limit. It writes entries in batches, and
// leaves at least half of the disk's time to clients.
//
// Releases before 0.5.0 send one piece of whole entries for each request, and no acknowledgments. Both types
// recognize such a peer by its messages. The receiver then limits the requests in flight itself (receiver.go).
//
// Start reading at [Transfer], which decides what a replica keeps and what it fetches.
package catchup
