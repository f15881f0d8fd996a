// Package cloud emulates the hardware of cloud machines for the benchmarks: a volume with limited throughput, IOPS and
// latency for each node, a memory limit, and a round trip between nodes. It requires Linux 6.2 or later and root
// privileges, and works with any broker that listens on loopback addresses.
//
//	cloud.RunEmulator()                // first in main
//	err := netns.IsolateWithMounts()
//	rig, err := cloud.New(ctx, dir, config)
//	defer rig.Close()
//	// start node n with rig.Attach, and with its data in rig.DataDir(n)
//	rig.SetLimited(true)
//
// # Volumes
//
// A volume is a real file system on a loop device. The device's backing file is served with FUSE, from memory in which
// zeros take no space (store.go). Each reply is delayed until the emulated device would complete the operation
// (throttle.go). Reads and writes share the limits in the order of their arrival. A write is durable when it
// completes, as on network block storage, so a flush adds no delay of its own.
//
// The kernel limits each volume's dirty pages to a fifth of the node's memory, which is the default of a real machine.
//
// # Network
//
// Packets on the ports between nodes wait in a netfilter queue for half of the round trip. Clients are not delayed.
// Package netns also delays packets, but it copies each one to user space and back, and gives the nodes other addresses.
// The queue passes only packet IDs, which needs much less CPU time under bulk replication.
//
// # Slow machines
//
// [Rig.Degrade] slows down one machine while it runs (degradation_linux.go). The volume's emulator reads its new limits
// from shared memory, and the CPU quota is that of the node's control group. All nodes connect from the same loopback
// address, so nftables recognizes a node's connections by the control group of their sockets. It drops their packets at
// random, or assigns them to a rate-limited queue for each direction. This includes the connections of clients.
//
// # Emulators
//
// Each volume and the network has an emulator: a child process that runs one event loop, with real-time priority if
// that is allowed. It shares its counters with the parent through memory. If the machine lacks CPU time, the emulators
// can respond late, and [Rig.TakeLateness] reports by how much.
package cloud
