package configimport

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	modeKey    = "rocketmq.mode"
	addNodes   = "give each node a unique ID in the node setting, and list all nodes in the peers setting"
	useMasters = "each Trine node is a master and also stores slaves of other nodes, so import the master's file instead"
)

// unflushedNote explains a setting that turns off the default flush.
const unflushedNote = "a power failure can lose acknowledged messages; without this setting, Trine flushes them first"

// rocketMode converts the settings for replication and flushing of a master, or of a member of a DLedger group.
func (c *converter) rocketMode() {
	if strings.EqualFold(c.value("enableDLegerCommitLog"), "true") {
		c.rocketDLedger()
		return
	}
	switch flush, l := c.choice("flushDiskType", "async_flush", "sync_flush"), c.byKey["flushDiskType"]; flush {
	case "sync_flush":
		c.setString(l, "rocketmq.flush", "sync")
	case "async_flush":
		c.setString(l, "rocketmq.flush", "async")
		l.note(Imported, unflushedNote)
	}
	role, l := c.choice("brokerRole", "async_master", "sync_master", "slave"), c.byKey["brokerRole"]
	switch role {
	case "slave":
		l.fail(useMasters)
	case "sync_master":
		c.setString(l, modeKey, "sync")
		l.warn("the slave needs a second node; " + addNodes)
	case "async_master":
		if slave := c.slaveFile(); slave != "" {
			c.setString(l, modeKey, "async")
			l.warn("the slave in " + slave + " needs a second node; " + addNodes)
		} else {
			l.Status, l.Why = Skipped, ""
			l.warn(`no file in this directory configures a slave, so the mode is not set; if the broker has one, set rocketmq.mode = "async"`)
		}
	}
}

// slaveFile returns the name of a file in the same directory that configures a slave of the imported broker, or "".
// The file of an asynchronous master is the same with and without a slave.
func (c *converter) slaveFile() string {
	dir := filepath.Dir(c.file)
	entries, _ := os.ReadDir(dir) // the caller reports that no slave was found
	for _, entry := range entries {
		name := filepath.Join(dir, entry.Name())
		if extension := strings.ToLower(filepath.Ext(name)); extension != ".properties" && extension != ".conf" {
			continue
		}
		if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
			continue
		}
		other := newConverter(Options{})
		text, err := readSettings(name)
		// No value of this file is imported, so its encoding does not matter.
		if err != nil || other.parseProperties(name, strings.ToValidUTF8(text, "?")) != nil {
			continue
		}
		if strings.EqualFold(other.value("brokerRole"), "SLAVE") && other.value("brokerName") == c.value("brokerName") {
			return entry.Name()
		}
	}
	return ""
}

// dLedgerPeer matches an item of dLegerPeers, and captures its ID, host and port.
var dLedgerPeer = regexp.MustCompile(`^([^-\s]+)-\[?([^\s\[\]]+?)\]?:(\d+)$`)

// rocketDLedger converts a DLedger group to a cluster with one node for each member. The nodes connect to each other
// on the members' ports.
func (c *converter) rocketDLedger() {
	enabled, peers := c.take("enableDLegerCommitLog"), c.take("dLegerPeers")
	c.setString(enabled, modeKey, "dledger")
	c.skipAll(`brokerRole|brokerId|flushDiskType`, "in mode dledger, Trine elects the master and flushes messages before it acknowledges them")
	if peers == nil {
		enabled.failMembership("dLegerPeers is not set, so the other members of the group are unknown")
		return
	}
	var ids, addresses, nodes []string
	for _, item := range split(peers.value, ";") {
		m := dLedgerPeer.FindStringSubmatch(item)
		if m == nil || !validPort(m[3]) || slices.Contains(ids, m[1]) {
			peers.fail("invalid value: expected ID-HOST:PORT;... with unique IDs")
			return
		}
		ids, addresses = append(ids, m[1]), append(addresses, net.JoinHostPort(m[2], m[3]))
		nodes = append(nodes, fmt.Sprintf("%d=%s", len(ids), addresses[len(ids)-1]))
	}
	self := c.take("dLegerSelfId")
	index := slices.Index(ids, c.value("dLegerSelfId"))
	if index < 0 {
		cmp.Or(self, peers).fail("dLegerSelfId must be one of the IDs in dLegerPeers")
		return
	}
	c.set(self, "node", strconv.Itoa(index+1))
	host, port, _ := net.SplitHostPort(addresses[index]) // joined above
	if c.value("brokerIP1") != "" {
		host = "" // the node advertises that address to other nodes too
	}
	c.setAddress(self, "listen", host, port)
	c.setList(peers, "peers", nodes...)
	switch {
	case len(ids) > 3:
		peers.fail(fmt.Sprintf("mode dledger has 3 replicas, but the group has %d members; once the cluster runs, "+
			"run trine broker alter --all --replicas %[1]d", len(ids)))
	case len(ids) < 3:
		peers.warn("mode dledger needs three nodes to tolerate a failure")
	default:
		peers.warn("each member becomes a node with a broker of its own; list the members in the same order on all nodes, " +
			"and set secret-file to the same cluster secret (see trine secret new); members on one machine " +
			"also need different addresses for all listeners")
	}
}
