package doctor

import (
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"
)

const (
	ofConntrackd   = "conntrackd"
	conntrackdFile = "/etc/conntrackd/conntrackd.conf"

	slowFailover = "; after a failover, idle consumers wait for their own timeouts"
)

// conntrackd checks that the other machines learn about the connections to the floating address. It reports nothing
// unless conntrackd is configured to share them.
func (e *examination) conntrackd(floating netip.Addr) {
	config, err := readBlocks(conntrackdFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		e.warn(ofConntrackd, "run trine doctor as root", "failed to check conntrackd: %v", err)
	}
	port, err := strconv.Atoi(config.value("Sync", "Multicast", "Group") + config.value("Sync", "UDP", "Port"))
	if err != nil {
		return
	}
	if hasSocket("udp", port) {
		e.ok(ofConntrackd, "conntrackd is running")
	} else {
		e.warn(ofConntrackd, "run systemctl restart conntrackd; if it fails, check the address and the interface in "+conntrackdFile,
			"conntrackd is not running"+slowFailover)
	}
	for _, filter := range config.find("General", "Filter", "Address") {
		accepts := func(b *block) bool {
			network, err := netip.ParsePrefix(b.word(1))
			return b.word(1) == floating.String() || err == nil && network.Contains(floating)
		}
		if filter.word(1) == "Accept" && !slices.ContainsFunc(filter.children, accepts) {
			e.warn(ofConntrackd, "correct the address in "+conntrackdFile+", and run systemctl restart conntrackd",
				"conntrackd's filter does not accept %s"+slowFailover, floating)
		}
	}
	switch tracked, err := tracksConnections(floating); {
	case err != nil:
		e.ok(ofConntrackd, "connection tracking was not tested: %v", err)
	case tracked:
		e.ok(ofConntrackd, "the kernel tracks connections")
	default:
		e.warn(ofConntrackd, "add a firewall rule with ct state, or run trine setup again",
			"the kernel does not track connections, because no firewall rule needs that"+slowFailover)
	}
}

// tracksConnections reports whether new flows of an address's IP version enter the kernel's table. Listing the
// firewall's rules would require root, and knowledge of each kind of firewall.
func tracksConnections(family netip.Addr) (bool, error) {
	local := &net.UDPAddr{IP: net.IPv6loopback}
	if family.Is4() {
		local.IP = net.IPv4(127, 0, 0, 1)
	}
	const attempts = 20 // other flows can expire between two counts
	for range attempts {
		before := trackedFlows()
		if err := sendToSelf(local); err != nil {
			return false, err
		}
		if trackedFlows() > before {
			return true, nil
		}
	}
	return false, nil
}

// sendToSelf creates a flow of one datagram.
func sendToSelf(local *net.UDPAddr) error {
	conn, err := net.ListenUDP("udp", local)
	if err != nil {
		return err
	}
	defer conn.Close()
	datagram := []byte{0}
	if _, err := conn.WriteTo(datagram, conn.LocalAddr()); err != nil {
		return err
	}
	if err := conn.SetReadDeadline(time.Now().Add(dialMax)); err != nil {
		return err
	}
	_, err = conn.Read(datagram)
	return err
}

// trackedFlows returns the number of entries in the kernel's table, which is 0 if its module is not loaded.
func trackedFlows() (count int) {
	for line := range lines("/proc/sys/net/netfilter/nf_conntrack_count") {
		count, _ = strconv.Atoi(line)
	}
	return count
}
