// Package netns builds test networks from Linux network namespaces. It serves the soak test, the benchmarks and the
// end-to-end tests, and requires root, ip, tc and nft. Start with [New].
//
// A [Network] has hosts numbered from 1, each in its own namespace. The calling process is host 0 ([Caller]). All of
// them are connected to a bridge in one more namespace, where nftables drops packets or sends them to a delay line.
//
//	network, err := netns.New(netns.Config{Hosts: 3, MTU: 9000})
//	defer network.Close()
//	cluster, err := network.Cluster(program, dir)
//	defer cluster.Kill()
//	err = cluster.Start()
//	heal, err := network.Inject(network.Around(3), netns.Fault{MaxPacket: 1400})
//
// The calling process must already be in a private network namespace, so that the machine's interfaces and routes are
// never changed. Tests get one from nodes.Main, and programs from [Isolate]. The namespaces have no names, so the
// kernel removes them and their devices when the process and its children exit, even after SIGKILL.
package netns
