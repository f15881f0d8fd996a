// Package machine gives a child process a volume and a boot ID of its own, so that a test can cut its power. The soak
// test uses it. It requires Linux, root privileges and loop devices.
//
// The volume is a real file system on a sparse image file. It is mounted only in the machine's private mount namespace,
// so the kernel releases it even if the test is killed. A power failure consists of these steps:
//
//	m.Detach() // the file system loses everything that is not flushed
//	           // the caller kills the process
//	m.Reboot() // omit this step for a volume that fails in a running machine
//	m.Mount()  // the file system recovers from its own journal
package machine
