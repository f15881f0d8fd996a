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
//   - An unloaded probe holds back other flushes for up to 2 s, and for at most a fifth of the time (unloaded.go).
//
// The monitor also counts the work that the disk completes for this node, so that the failure detector can tell a busy
// disk from a faulty one:
//
//   - Written bytes count once, when a flush or a writeback returns. They count earlier if the block device
//     reports completed writes, because one large flush can take seconds. The device's counter includes other
//     processes, so it never counts for more than this node has written.
//   - Read bytes are those that the kernel has fetched from storage for this process.
//   - An operation is a flush, or a read that missed the page cache.
//
// The kernel's counters exist only on Linux, and that of the device only for file systems on one block device, such as
// ext4 and XFS.
package diskmon
