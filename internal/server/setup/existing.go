package setup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/pelletier/go-toml/v2"

	"trine/internal/journal/identity"
	"trine/internal/node"
	"trine/internal/node/secret"
	"trine/internal/util/textfile"
)

// nodeSettings are the keys of trine.toml that have to agree with the flags.
type nodeSettings struct {
	Data         string   `toml:"data"`
	Node         int      `toml:"node"`
	Bind         string   `toml:"bind"`
	Advertise    string   `toml:"advertise"`
	Peers        []string `toml:"peers"`
	SecretFile   string   `toml:"secret-file"`
	LoadBalancer string   `toml:"load-balancer"`
}

// peers returns the peers that the file lists with an IP address.
func (s *nodeSettings) peers() map[int]netip.Addr {
	peers := map[int]netip.Addr{}
	for _, peer := range s.Peers {
		number, text, _ := strings.Cut(strings.TrimSpace(peer), "=")
		id, _ := strconv.Atoi(number) // the node reports invalid entries
		if address, err := netip.ParseAddrPort(text); err == nil {
			peers[id] = address.Addr()
		}
	}
	return peers
}

// checkNode compares the flags with the node's installed file and data.
func (p *plan) checkNode() error {
	file := p.files[0]
	var old nodeSettings
	text, err := textfile.Check(nodeFile, textfile.Decode([]byte(file.old)), textfile.TOML)
	if err != nil {
		return err
	}
	if err := toml.Unmarshal(text, &old); err != nil {
		return fmt.Errorf("read %s: %w; for details, run trine config check %[1]s", nodeFile, err)
	}
	data := cmp.Or(old.Data, dataDir)
	p.hasData = node.Formed(p.host.path(data))
	if owner := int(identity.Owner(p.host.path(data))); owner != 0 && owner != p.Node && node.FormedWithPeers(p.host.path(data)) {
		return fmt.Errorf("%s has the data of node %d, but --nodes makes this machine node %d; to keep its ID, list it as %[2]d=%[4]s. "+
			"To discard the data, run systemctl stop trine, and move that directory away", data, owner, p.Node, p.Address())
	}
	p.usesSecret = file.origin != edited || old.SecretFile == secretFile
	if old.LoadBalancer != "" && !p.balanced() && file.origin == ours {
		return fmt.Errorf("this machine was set up with --address %s; specify it again", old.LoadBalancer)
	}
	switch {
	case file.origin == edited:
		return p.checkEditedNode(&old)
	case file.origin == packaged && p.hasData && node.FormedWithPeers(p.host.path(dataDir)):
		p.needsRestart = true
	case file.origin == packaged && p.hasData:
		return fmt.Errorf("%s has the data of a single node, which cannot join another cluster. To discard it, run "+
			"systemctl stop trine, and move that directory away. To keep it, delete %s, and list this machine first in --nodes", dataDir, nodeFile)
	case file.origin == ours && p.hasData:
		return p.checkMember(&old)
	case file.origin == missing && p.hasData:
		p.needsRestart = true
	}
	return p.checkPeersWithoutTLS()
}

// checkMember refuses to give a member of a cluster another identity.
func (p *plan) checkMember(old *nodeSettings) error {
	if old.Node != p.Node || old.Bind != p.Address().String() {
		return fmt.Errorf("this machine is node %d at %s, but --nodes makes it node %d at %s; to keep its ID, list it as %[1]d=%[2]s",
			old.Node, old.Bind, p.Node, p.Address())
	}
	if old.LoadBalancer != "" && !p.isFloating(old.LoadBalancer) {
		return fmt.Errorf("this machine was set up with --address %s; to change that on all machines, delete %s first", old.LoadBalancer, nodeFile)
	}
	if isName(old.LoadBalancer) && p.name == "" { // clients may depend on the name, for example to verify certificates
		return fmt.Errorf("this machine was set up with --address %s; specify that name again", old.LoadBalancer)
	}
	p.needsRestart = p.balanced() && old.LoadBalancer != p.Balancer()
	for id, address := range old.peers() {
		p.needsRestart = p.needsRestart || p.Nodes[id].IsValid() && p.Nodes[id] != address
	}
	return p.checkIDs(old)
}

// isFloating reports whether a name or address stands for the floating address.
func (p *plan) isFloating(balancer string) bool {
	address, err := p.host.parseBalancer(balancer)
	return err == nil && address == p.Floating
}

// checkIDs catches a list from which a machine was dropped, so that the later ones got other IDs.
func (p *plan) checkIDs(old *nodeSettings) error {
	for oldID, address := range old.peers() {
		for id := range p.Nodes {
			if p.Nodes[id] == address && id != oldID {
				return fmt.Errorf("%s is node %d in %s, but --nodes makes it node %d; to keep its ID, list it as %[2]d=%[1]s",
					address, oldID, nodeFile, id)
			}
		}
	}
	return nil
}

// checkEditedNode lists the changes that a file needs which setup does not replace.
func (p *plan) checkEditedNode(old *nodeSettings) error {
	own, peers := p.Address().String(), `peers = ["`+strings.Join(p.Peers(), `", "`)+`"]`
	var required []string
	if cmp.Or(old.Node, 1) != p.Node {
		required = append(required, fmt.Sprint("node = ", p.Node))
	}
	if old.Bind != own {
		required = append(required, fmt.Sprintf("bind = %q", own))
	}
	if address, err := netip.ParseAddr(old.Advertise); err == nil && address != p.Address() {
		required = append(required, fmt.Sprintf("advertise = %q", own))
	}
	if len(old.Peers) == 0 {
		required = append(required, peers)
	}
	if p.balanced() && !p.isFloating(old.LoadBalancer) {
		required = append(required, fmt.Sprintf(`load-balancer = "%s"`, p.Balancer()), fmt.Sprintf(`proxy-protocol-from = ["%s"]`, p.Floating))
	}
	if len(required) > 0 {
		return fmt.Errorf("%s was edited, so it is not replaced, but it does not match the flags. Delete it, or set:\n  %s",
			nodeFile, strings.Join(required, "\n  "))
	}
	listed := old.peers()
	if slices.ContainsFunc(p.ids(), func(id int) bool { return id != p.Node && listed[id] != p.Nodes[id] }) {
		p.notes = append(p.notes, fmt.Sprintf("%s lists other peers than --nodes. To update it, set %s", nodeFile, peers))
	}
	return p.checkIDs(old)
}

// checkPeersWithoutTLS refuses to add a node without TLS to nodes that have it. Their Kafka clients could not reach the
// partitions of that node, and HAProxy would offer its plaintext ports to everybody.
func (p *plan) checkPeersWithoutTLS() error {
	const amqps, kafkaTLS, https = 5671, 9093, 15671
	found := make(chan netip.AddrPort, 3*len(p.Nodes))
	var trying sync.WaitGroup
	for id, address := range p.Nodes {
		for _, port := range []uint16{amqps, kafkaTLS, https} {
			trying.Go(func() {
				at := netip.AddrPortFrom(address, port)
				if id != p.Node && p.host.accepts(at) && p.host.accepts(netip.AddrPortFrom(address, peerPort)) {
					found <- at
				}
			})
		}
	}
	trying.Wait()
	if len(found) == 0 {
		return nil
	}
	at := <-found
	return fmt.Errorf("the node at %s has a TLS listener on port %d, and all nodes need the same listeners. Copy its %s "+
		"to this machine, install a certificate, and set:\n  node = %d\n  bind = \"%s\"", at.Addr(), at.Port(), nodeFile, p.Node, p.Address())
}

// checkSecret returns an error unless the machine has a valid cluster secret.
func (p *plan) checkSecret() error {
	text, err := textfile.ReadSecret(p.host.path(secretFile))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s does not exist. Copy it from another machine of the cluster. On the first machine, generate it:\n"+
			"  (umask 077; trine secret new > %[1]s)", secretFile)
	}
	if err == nil {
		_, err = secret.Clean(text)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", secretFile, err)
	}
	return nil
}
