// Package diskmon measures a node's data disk for the failure detector.
//
// A Monitor wraps the file system and times every call. Only calls that show what a client would wait
// for are reported directly: writes and flushes of the write-ahead log, and probes. A probe is a small
// write and flush of a file that contains no data. Other calls, such as the flush of a whole segment, may
// take long on a healthy disk. When one does, the monitor probes, and the probe shows whether the disk
// is busy or stalled.
package diskmon
