// Package systemd boots Debian machines with a real systemd, for tests of the packages and of `trine setup`. It requires
// root, cgroup version 2, and the image that `tests/install --long` creates. Start with [New].
//
// A [Machine] is a container of systemd-nspawn on a host of a netns.Network. It has its own PID, mount, cgroup, IPC, UTS
// and network namespaces, and a read-only view of the kernel's settings. A reboot inside it ends only its own processes,
// and it ends with the test process.
package systemd
