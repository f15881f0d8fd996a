// Package vfs is the file system interface of a node's data directory.
//
// The journal and the node do their disk I/O through [FS], including the free space and the kernel's boot ID,
// so tests and the simulator can replace the whole disk. These implementations exist:
//
//   - [OSFS] uses the operating system's files.
//   - [MemFS] keeps files in memory and can simulate a power failure.
//   - [VolatileFS] wraps another FS and loses unflushed writes when the process exits.
//   - [FaultFS] wraps another FS and injects errors, torn writes, bit flips and a full disk.
//   - [ControlledFS] wraps another FS and stalls or slows it as a control file specifies.
package vfs
