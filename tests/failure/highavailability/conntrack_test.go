//go:build full

package highavailability

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"trine/tests/support/nodes"
)

const (
	tickle     = "/usr/libexec/heartbeat/tickle_tcp"
	unusedPort = 9
)

// strictFirewall has common hardening rules. It drops segments that are untracked, invalid or part of no known connection.
const strictFirewall = `flush ruleset
table inet filter {
	chain input {
		type filter hook input priority 0;
		meta l4proto tcp ct state invalid,untracked drop
		ct state new tcp flags != syn drop
	}
	chain output {
		type filter hook output priority 0;
		meta l4proto tcp ct state untracked drop
	}
}
`

func TestFirewallLetsAClientBeResetAndReconnectFromTheSamePort(t *testing.T) {
	c := install(t, true)
	for _, machine := range c.Running() {
		c.loadFirewall(machine, strictFirewall)
	}
	const port = 20001
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{Port: port}, Timeout: 3 * time.Second}
	address := net.JoinHostPort(c.Floating(), "15672")
	owner := c.addressOwner()
	idle := nodes.Must(dialer.Dial("tcp", address))(t)
	defer idle.Close()
	time.Sleep(time.Second) // conntrackd shares the connection
	fault := nodes.Must(c.PowerOff(owner))(t)
	nodes.Check(t, idle.SetDeadline(fault.Add(8*time.Second)))
	if _, err := idle.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Fatalf("the idle connection was not reset: %v", err)
	}

	nodes.Check(t, idle.Close()) // this frees the port
	next, err := dialer.Dial("tcp", address)
	if err != nil {
		for _, machine := range c.Running() {
			t.Log(c.run(machine, "ip -brief address; conntrackd -i; nft list table ip trine; journalctl --unit keepalived --lines 20"))
		}
		t.Fatalf("the client cannot reconnect from the same port: %v", err)
	}
	defer next.Close()
	// Only an established connection is reset when the address moves again.
	established := regexp.MustCompile(fmt.Sprintf(`ESTABLISHED \S+ \S+ sport=%d dport=15672 `, port))
	owner = c.addressOwner()
	nodes.Poller{Timeout: 3 * time.Second, Interval: 200 * time.Millisecond}.Eventually(t, func() error {
		if entries := c.run(owner, "conntrackd -i"); !established.MatchString(entries) {
			return fmt.Errorf("the new connection is not tracked as established:\n%s", entries)
		}
		return nil
	})
}

// checkBurstIsShared checks that a machine learns of all connections in a burst, although conntrackd gets no CPU time
// meanwhile. A client whose connection is missing there would not be reset when the address moves.
func (c *cluster) checkBurstIsShared(other int) {
	const connections = 5000
	owner := c.addressOwner()
	const pause, resume = "systemctl kill --signal STOP conntrackd", "systemctl kill --signal CONT conntrackd"
	c.run(other, pause)
	c.run(owner, pause)
	// The kernel tracks a segment in the middle of a connection like a new connection. Nothing answers these.
	c.run(owner, fmt.Sprintf("nft add rule ip trine track tcp dport %d drop; "+
		"seq --format '127.0.0.1:%%g %s:%[1]d' 10001 %[3]d | %s", unusedPort, c.Floating(), 10000+connections, tickle))
	c.run(owner, resume)
	time.Sleep(2 * time.Second)
	c.run(other, resume)
	nodes.Poller{Timeout: 10 * time.Second, Interval: time.Second}.Eventually(c.t, func() error {
		count := c.run(other, fmt.Sprintf("conntrackd -e | grep -F ' dport=%d ' | wc -l", unusedPort))
		if got := strings.TrimSpace(count); got != strconv.Itoa(connections) {
			return fmt.Errorf("machine %d knows %s connections, want %d", other, got, connections)
		}
		return nil
	})
}
