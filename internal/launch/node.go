package launch

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
)

// ports maps each listener flag of `trine serve` to its standard port.
var ports = map[string]string{"listen": "7400", "amqp": "5672", "kafka": "9092", "nameserver": "9876",
	"broker": "10911", "http": "15672"}

// impliedPorts are opened on the host of another listener. Their flags are not passed.
var impliedPorts = map[string]string{"stream": "5552"}

// pluginPorts are the standard ports of the listeners that are off unless their flags are passed.
var pluginPorts = map[string]string{"mqtt": "1883", "mqtts": "8883", "web-mqtt": "15675", "web-mqtts": "15676",
	"stomp": "61613", "stomps": "61614", "web-stomp": "15674", "web-stomps": "15673"}

// Address returns the standard address on host of the listener that a flag such as "kafka" configures.
func Address(host, flag string) string {
	return net.JoinHostPort(host, cmp.Or(ports[flag], impliedPorts[flag], pluginPorts[flag]))
}

// Peers returns the entries of --peers for node self in a cluster of nodes 1 to size.
func Peers(self, size int, address func(node int) string) (peers []string) {
	for n := 1; n <= size; n++ {
		if n != self {
			peers = append(peers, fmt.Sprintf("%d=%s", n, address(n)))
		}
	}
	return peers
}

// Node describes a `trine serve` that listens on the standard ports of one host.
type Node struct {
	ID        int
	Host      string
	Data      string // data directory; the log is Data + ".log"
	Peers     []string
	Overrides map[string]string // listener addresses by flag, instead of the standard ones
	Enable    []string          // flags of listeners that are off by default, such as "mqtt"
}

// Listeners returns the node's addresses by flag.
func (n Node) Listeners() map[string]string {
	all := map[string]string{}
	for _, flag := range slices.AppendSeq(slices.Clone(n.Enable), maps.Keys(ports)) {
		all[flag] = cmp.Or(n.Overrides[flag], Address(n.Host, flag))
	}
	return all
}

// Process returns a process, not yet started, that runs the node with additional flags.
func (n Node) Process(program string, flags ...string) *Process {
	args := []string{"serve", "--node", strconv.Itoa(n.ID), "--data", n.Data}
	listeners := n.Listeners()
	for _, flag := range slices.Sorted(maps.Keys(listeners)) {
		args = append(args, "--"+flag, listeners[flag])
	}
	if len(n.Peers) > 0 {
		args = append(args, "--peers", strings.Join(n.Peers, ","))
	}
	return &Process{Name: fmt.Sprint("node ", n.ID), Program: program, Args: append(args, flags...),
		Env: TestLoops(n.ID), Log: n.Data + ".log", HTTP: listeners["http"]}
}
