package netns

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"trine/internal/launch"
)

// Caller is the host number of the calling process and of the children that it starts without [Network.Attach].
const Caller = 0

const (
	maxHosts     = 250
	uplinkPrefix = "trinenet" // of the caller's interfaces; the suffix is the third octet of the subnet
	callerOctet  = 254
)

// Config describes a network.
type Config struct {
	Hosts int // not counting the caller
	MTU   int // of all links; the default is 1500. Large frames need less CPU on links with limited bandwidth.
}

// Network is a set of hosts on a bridge. Its methods are safe for concurrent use.
type Network struct {
	mtu    int
	subnet int // third octet of the addresses; 0 until the caller is connected
	bridge *os.File
	hosts  []*os.File // namespaces by host number; nil for the caller

	mu     sync.Mutex
	faults []*injected
	line   *delayLine // nil until the first delay
}

// New creates a network. A process can have several, and each has its own subnet in 10.77.0.0/16.
func New(c Config) (*Network, error) {
	c.MTU = cmp.Or(c.MTU, 1500)
	if c.Hosts < 1 || c.Hosts > maxHosts || c.MTU < 576 || c.MTU > 65000 {
		return nil, fmt.Errorf("invalid test network with %d hosts and MTU %d: the ranges are 1 to %d and 576 to 65000",
			c.Hosts, c.MTU, maxHosts)
	}
	if err := errors.Join(Available(), CheckPrivate()); err != nil {
		return nil, err
	}
	n := &Network{mtu: c.MTU, hosts: make([]*os.File, c.Hosts+1)}
	if err := n.build(); err != nil {
		n.Close()
		return nil, fmt.Errorf("failed to create a test network: %w", err)
	}
	return n, nil
}

func (n *Network) build() (err error) {
	if n.bridge, err = newNamespace(); err != nil {
		return err
	}
	if err := run(n.bridge, nil, "ip", fmt.Sprintf("link add br0 mtu %d up type bridge", n.mtu)); err != nil {
		return err
	}
	if err := n.connectCaller(); err != nil {
		return err
	}
	for host := range n.hosts {
		if host != Caller {
			if n.hosts[host], err = newNamespace(); err != nil {
				return err
			}
			if err := run(n.hosts[host], n.bridge, "ip", "link set lo up", n.addLink("eth0", host)); err != nil {
				return err
			}
		}
		device := n.device(host)
		err := errors.Join(run(n.bridge, nil, "ip", "link set "+port(host)+" master br0 up"),
			run(n.hosts[host], nil, "ip", "address add "+n.IP(host)+"/24 dev "+device, "link set "+device+" up"))
		if err != nil {
			return err
		}
	}
	return nil
}

// SetCongestionControl selects a TCP congestion control algorithm of the kernel, such as cubic or bbr, for the new
// connections of all hosts.
func (n *Network) SetCongestionControl(algorithm string) (err error) {
	for host, namespace := range n.hosts {
		err = errors.Join(err, run(namespace, nil, "ip", fmt.Sprintf("route change %s dev %s congctl %s", n.Subnet(), n.device(host), algorithm)))
	}
	return err
}

// connectCaller reserves a subnet by creating the interface that is named after it.
func (n *Network) connectCaller() error {
	for subnet := 1; subnet < 256; subnet++ {
		name := uplinkPrefix + strconv.Itoa(subnet)
		err := run(nil, n.bridge, "ip", n.addLink(name, Caller))
		if err == nil {
			n.subnet = subnet
			return nil
		}
		if !strings.Contains(err.Error(), "File exists") {
			return err
		}
	}
	return errors.New("all subnets are in use")
}

// addLink returns the ip command that connects a device to the host's port in the namespace of descriptor 3.
func (n *Network) addLink(device string, host int) string {
	return fmt.Sprintf("link add %s mtu %d type veth peer name %s mtu %[2]d netns /proc/self/fd/3", device, n.mtu, port(host))
}

// port returns the name of the bridge's end of a host's link.
func port(host int) string { return "port" + strconv.Itoa(host) }

// device returns the name of the host's end of its link.
func (n *Network) device(host int) string {
	if host == Caller {
		return uplinkPrefix + strconv.Itoa(n.subnet)
	}
	return "eth0"
}

// Close removes the network. Stop the processes on its hosts first.
func (n *Network) Close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.line != nil {
		n.line.close()
	}
	if n.subnet != 0 { // the kernel would remove the link too, but later
		_ = run(n.bridge, nil, "ip", "link delete "+port(Caller))
	}
	for _, namespace := range append([]*os.File{n.bridge}, n.hosts...) {
		if namespace != nil {
			namespace.Close()
		}
	}
}

// IP returns the address of a host. The last octet is the host number, or 254 for the caller.
func (n *Network) IP(host int) string {
	return net.IPv4(10, 77, byte(n.subnet), byte(cmp.Or(host, callerOctet))).String()
}

// Renumber replaces the address of a host, and returns the new one. IP and Inject continue to use the original address.
func (n *Network) Renumber(host int) (string, error) {
	address, device := n.IP(len(n.hosts)+host), n.device(host)
	if err := run(n.hosts[host], nil, "ip", "address flush dev "+device, "address add "+address+"/24 dev "+device); err != nil {
		return "", err
	}
	// With a cached neighbor, a client's connection to the old address would hang instead of failing.
	return address, run(n.hosts[Caller], nil, "ip", "neigh flush dev "+n.device(Caller))
}

// Disconnect drops all packets from and to a host, including broadcasts and those of addresses that it has added.
func (n *Network) Disconnect(host int) error {
	return run(n.bridge, nil, "ip", "link set "+port(host)+" nomaster")
}

// Reconnect reverses Disconnect.
func (n *Network) Reconnect(host int) error {
	return run(n.bridge, nil, "ip", "link set "+port(host)+" master br0")
}

// Reset replaces a host's network stack with one that has no address, as a reboot would. Stop the host's processes first, and do
// not use the host in another goroutine meanwhile. All resets of a host result in the same hardware address.
func (n *Network) Reset(host int) error {
	fresh, err := newNamespace()
	if err != nil {
		return err
	}
	old := n.hosts[host]
	defer old.Close()
	n.hosts[host] = fresh
	return errors.Join(run(n.bridge, nil, "ip", "link delete "+port(host)),
		run(fresh, n.bridge, "ip", "link set lo up", n.addLink("eth0", host), fmt.Sprintf("link set eth0 address 02:00:00:00:00:%02x up", host)),
		run(n.bridge, nil, "ip", "link set "+port(host)+" master br0 up"))
}

// Subnet returns the addresses of the network in CIDR notation.
func (n *Network) Subnet() string { return fmt.Sprintf("10.77.%d.0/24", n.subnet) }

// Do calls f on a host. Sockets that f opens and processes that it starts stay on that host. Goroutines that f starts
// do not run there.
func (n *Network) Do(host int, f func() error) error { return within(n.hosts[host], f) }

// Attach makes a process run on a host whenever it starts, and returns the process.
func (n *Network) Attach(host int, p *launch.Process) *launch.Process {
	previous := p.BeforeStart
	p.BeforeStart = func() error {
		if err := join(n.hosts[host]); err != nil || previous == nil {
			return err
		}
		return previous()
	}
	return p
}

// Cluster returns one node for each host, not yet started, with data and logs in dir. The nodes accept the user guest
// and clients without a login from the whole network. Flags are passed to all of them.
func (n *Network) Cluster(program, dir string, flags ...string) (launch.Cluster, error) {
	secret, err := exec.Command(program, "secret", "new").Output()
	if err != nil {
		return nil, fmt.Errorf("failed to generate a cluster secret with %s: %w", program, err)
	}
	secretFile := filepath.Join(dir, "secret")
	if err := os.WriteFile(secretFile, secret, 0o600); err != nil {
		return nil, err
	}
	flags = append([]string{"--secret-file", secretFile, "--loopback-users", "none", "--anonymous-from", n.Subnet()}, flags...)
	var cluster launch.Cluster
	for id := 1; id < len(n.hosts); id++ {
		peers := launch.Peers(id, len(n.hosts)-1, func(peer int) string { return launch.Address(n.IP(peer), "listen") })
		node := launch.Node{ID: id, Host: n.IP(id), Data: filepath.Join(dir, fmt.Sprint("node-", id)), Peers: peers}
		p := n.Attach(id, node.Process(program, flags...))
		p.Env = []string{launch.CrashOnPanic, launch.Unreplicated}
		cluster = append(cluster, p)
	}
	return cluster, nil
}

// SetBandwidth limits a host's link in each direction. Packets that would wait for longer than queue are dropped. A
// rate of 0 removes the limit.
func (n *Network) SetBandwidth(host int, bitsPerSecond int64, queue time.Duration) error {
	discipline := "pfifo limit 10000"
	if bitsPerSecond != 0 {
		burst := max(16<<10, 2*int64(n.mtu), bitsPerSecond/8/1000) // at least a millisecond of traffic
		discipline = fmt.Sprintf("tbf rate %dbit burst %d latency %dus", bitsPerSecond, burst, queue.Microseconds())
	}
	return errors.Join(run(n.bridge, nil, "tc", "qdisc replace dev "+port(host)+" root "+discipline),
		run(n.hosts[host], nil, "tc", "qdisc replace dev "+n.device(host)+" root "+discipline))
}

// run passes commands to ip, tc or nft in a namespace, or in the caller's if it is nil. The optional file becomes
// descriptor 3.
func run(namespace, file *os.File, tool string, commands ...string) error {
	flag := "-batch"
	if tool == "nft" {
		flag = "-f"
	}
	script := strings.Join(commands, "\n") + "\n"
	cmd := exec.Command(toolPath(tool), flag, "-")
	cmd.Stdin, cmd.ExtraFiles, cmd.Env = strings.NewReader(script), []*os.File{file}, append(os.Environ(), "LC_ALL=C")
	return within(namespace, func() error {
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s %q: %w: %s", tool, script, err, out)
		}
		return nil
	})
}

// toolPath returns the path of a tool, or "" if it is not installed. The PATH of an unprivileged user lacks /usr/sbin.
func toolPath(tool string) string {
	for _, name := range []string{tool, "/usr/sbin/" + tool} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return ""
}
