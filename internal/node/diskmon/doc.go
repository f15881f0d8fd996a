// Package diskmon measures a node's data disk for the failure detector.
//
// A Monitor wraps the file system and times every call. Only calls that show what a client would wait
// for are reported directly: writes and flushes of the write-ahead log, and probes. A probe is a small
// write and flush of a file that contains no data. Other calls, such as the flush of a whole segment, may
// take long on a healthy disk. When one does, the monitor probes, and the probe shows whether the disk
// is busy or stalled.
//
// Delays in the event loops do not count as disk latency. These limits apply:
//
//   - A write or flush of the write-ahead log counts with its full duration. Above 1 MiB, it is allowed one more second
//     for each additional 4 MiB.
//   - Any other call causes a probe after 100 ms, and counts as a stall only after 30 s.
//   - A probe writes 4 KiB to the file "probe". A disk that receives writes but no flushes is probed every 400 ms.
package diskmon
