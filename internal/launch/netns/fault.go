package netns

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Path is the direction from one host to another.
type Path struct{ From, To int }

// OneWay returns the paths from each host in from to each host in to.
func OneWay(from, to []int) (paths []Path) {
	for _, a := range from {
		for _, b := range to {
			if a != b {
				paths = append(paths, Path{a, b})
			}
		}
	}
	return paths
}

// Between returns the paths between two groups of hosts, in both directions.
func Between(a, b []int) []Path { return append(OneWay(a, b), OneWay(b, a)...) }

// Others returns all hosts except the given ones and the caller.
func (n *Network) Others(hosts ...int) (others []int) {
	for host := 1; host < len(n.hosts); host++ {
		if !slices.Contains(hosts, host) {
			others = append(others, host)
		}
	}
	return others
}

// Around returns the paths between some hosts and all others, in both directions. It omits the caller's paths, so
// clients in the calling process are not affected.
func (n *Network) Around(hosts ...int) []Path { return Between(hosts, n.Others(hosts...)) }

// Fault describes what happens to the IP packets on a path. Only Reject notifies the sender of dropped packets.
type Fault struct {
	Partition bool          // drop all packets
	Reject    bool          // drop all packets, and answer those of TCP with a reset, as some firewalls do
	MaxPacket int           // drop packets of more than this many bytes; must be less than the MTU
	Loss      float64       // drop this fraction of the packets; segments that the kernel sends at once count as one
	Delay     time.Duration // in one direction, so a delay on Around or Between adds twice as much to a round trip
}

type injected struct {
	Fault
	paths []Path
}

// Inject applies a fault to paths until heal is called. Faults can overlap, and their delays add up.
func (n *Network) Inject(paths []Path, f Fault) (heal func() error, err error) {
	if f.MaxPacket < 0 || f.MaxPacket >= n.mtu || !(f.Loss >= 0 && f.Loss < 1) || f.Delay < 0 {
		return nil, fmt.Errorf("invalid network fault %+v: MaxPacket must be less than the MTU of %d, Loss must be "+
			"less than 1, and no value may be negative", f, n.mtu)
	}
	for _, p := range paths {
		if min(p.From, p.To) < 0 || max(p.From, p.To) >= len(n.hosts) {
			return nil, fmt.Errorf("invalid path %+v: the hosts are 0 to %d", p, len(n.hosts)-1)
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if f.Delay > 0 && n.line == nil {
		if n.line, err = n.newDelayLine(); err != nil {
			return nil, fmt.Errorf("failed to create a delay line: %w", err)
		}
	}
	added := &injected{f, slices.Clone(paths)}
	if err := n.apply(append(slices.Clone(n.faults), added)); err != nil {
		return nil, err
	}
	return func() error {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.apply(slices.DeleteFunc(slices.Clone(n.faults), func(i *injected) bool { return i == added }))
	}, nil
}

// apply atomically replaces the bridge's rules. The caller must hold n.mu.
func (n *Network) apply(faults []*injected) error {
	incoming := make([][]string, len(n.hosts)) // rules by sender
	delays := map[Path]time.Duration{}
	for _, f := range faults {
		for _, p := range slices.Compact(slices.SortedFunc(slices.Values(f.paths), comparePaths)) {
			if f.Reject {
				incoming[p.From] = append(incoming[p.From], fmt.Sprintf("ip daddr %s ip protocol tcp reject with tcp reset", n.IP(p.To)))
			}
			for _, condition := range f.dropConditions() {
				incoming[p.From] = append(incoming[p.From], fmt.Sprintf("ip daddr %s %s drop", n.IP(p.To), condition))
			}
			if f.Delay > 0 {
				delays[p] += f.Delay
			}
		}
	}
	for p := range delays {
		incoming[p.From] = append(incoming[p.From], fmt.Sprintf("ip daddr %s fwd to %s", n.IP(p.To), delayDevice))
	}
	script := []string{"flush ruleset", "table netdev faults {"}
	for host, rules := range incoming {
		script = append(script, ingressChain(port(host), rules))
	}
	if n.line != nil {
		var delayed []string
		for host := range n.hosts {
			delayed = append(delayed, fmt.Sprintf("ip daddr %s fwd to %s", n.IP(host), port(host)))
		}
		script = append(script, ingressChain(delayDevice, delayed))
		n.line.setDelays(delays)
	}
	if err := run(n.bridge, nil, "nft", append(script, "}")...); err != nil {
		return err
	}
	n.faults = faults
	return nil
}

func comparePaths(a, b Path) int { return (a.From-b.From)*(maxHosts+1) + a.To - b.To }

// dropConditions returns an nftables expression for each reason to drop a packet.
func (f *Fault) dropConditions() (conditions []string) {
	if f.Partition || f.Reject {
		return []string{""}
	}
	if f.MaxPacket > 0 {
		conditions = append(conditions, fmt.Sprint("ip length > ", f.MaxPacket))
	}
	if f.Loss > 0 {
		conditions = append(conditions, fmt.Sprint("numgen random mod 1000000 < ", int(f.Loss*1e6)))
	}
	return conditions
}

func ingressChain(device string, rules []string) string {
	return fmt.Sprintf("chain %s {\ntype filter hook ingress device %[1]s priority 0\n%s\n}", device, strings.Join(rules, "\n"))
}
