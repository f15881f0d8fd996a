package setup

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol"
)

// print writes the plan.
func (p *plan) print(w io.Writer) {
	fmt.Fprintf(w, "This machine is node %d, with the address %s on %s.\n\n", p.Node, p.Address(), p.Interface)
	line := func(action, subject string) { fmt.Fprintf(w, "  %-9s  %s\n", action, subject) }
	for _, f := range p.files {
		switch {
		case f.origin == edited:
			line("keep", f.Path+" (edited; delete it to have it generated)")
		case !f.write:
			line("unchanged", f.Path)
		case f.origin == missing:
			line("create", f.Path)
		default:
			line("replace", f.Path)
		}
	}
	if p.fixSecret {
		line("restrict", secretFile+" to the user trine")
	}
	for _, s := range p.services {
		if s.enable {
			line("enable", s.unit+".service")
		}
		if s.verb != "" {
			line(s.verb, s.unit+".service")
		}
	}
	fmt.Fprintln(w)
}

// firewallNodes is the highest node ID for which the rules open ports in advance, so that they survive a new machine.
const firewallNodes = 9

// firewallRules returns the rules that the machine needs in an input chain of nftables.
func (p *plan) firewallRules() []string {
	const kafka, kafkaTLS, broker = 9092, 9093, 10911
	last := max(firewallNodes, slices.Max(p.ids()))
	// Each RocketMQ broker has the base port plus 10 times its node's ID, and a second port 2 below that.
	clients := fmt.Sprintf("tcp dport { 1883, 5551, 5552, 5671, 5672, 8081, 8883, %d, %d, 9876, %d-%d, 15671, 15672, 15692 } accept",
		kafka, kafkaTLS, broker-2, broker+10*last)
	rules := []string{"iif lo accept", "ct state established,related accept", clients}
	if !p.balanced() {
		var addresses []string
		for _, id := range p.ids() {
			addresses = append(addresses, p.Nodes[id].String())
		}
		family := map[bool]string{true: "ip", false: "ip6"}[p.Address().Is4()]
		return append(rules, fmt.Sprintf("%s saddr { %s } tcp dport %d accept", family, strings.Join(addresses, ", "), peerPort))
	}
	var ports []string
	for id := core.NodeID(1); int(id) <= last; id++ {
		ports = append(ports, strconv.Itoa(protocol.NodePort(kafka, id))+"-"+strconv.Itoa(protocol.NodePort(kafkaTLS, id)))
	}
	return append(rules, "tcp dport { "+strings.Join(ports, ", ")+" } accept",
		fmt.Sprintf("ip saddr %s tcp dport %d accept", p.subnet, peerPort),
		fmt.Sprintf("ip saddr %s udp dport 3780 accept", p.subnet),
		fmt.Sprintf("ip saddr %s ip protocol 112 accept", p.subnet),
		"ip protocol igmp accept") // a switch may send its queries from 0.0.0.0
}

// printNextSteps writes what remains for the user to do.
func (p *plan) printNextSteps(w io.Writer, serving bool) {
	fmt.Fprintf(w, "\nIf this machine has a firewall, it must allow the following (in the syntax of nftables):\n\n  %s\n\n",
		strings.Join(p.firewallRules(), "\n  "))
	if p.balanced() {
		fmt.Fprint(w, "Without VRRP (protocol 112), every machine takes the floating address.\n\n")
	}
	for _, note := range p.notes {
		fmt.Fprintf(w, "%s\n\n", note)
	}
	if serving {
		fmt.Fprintln(w, "The node is running. Next, check the cluster, and create a user if your applications have none:")
	} else {
		fmt.Fprintln(w, "The node is waiting for the other machines; journalctl -u trine shows for which.\n"+
			"Next, run the same command on them. Then check the cluster, and create a user for your applications:")
	}
	fmt.Fprintln(w, "\n  trine status --wait 60s\n  trine user create app --grant /")
}
