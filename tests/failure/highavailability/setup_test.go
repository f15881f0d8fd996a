//go:build full

package highavailability

import (
	"context"
	"crypto/x509/pkix"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/server/certtest"
	"trine/tests/support/nodes"
	"trine/tests/support/outage"
)

// backoffStep is by how many seconds two equal faults can differ, because clients pause between their attempts.
const backoffStep = 2.5

// Commands of the guide.
const (
	enableTLS        = `sed -i '/# TLS$/s/^#//' /etc/trine/trine.toml`
	disablePlaintext = `sed -i '/# TLS only$/s/^#//' /etc/trine/trine.toml`
	checkConfig      = "trine config check /etc/trine/trine.toml"
)

func withLogins(useTLS bool) (all []target) {
	for _, client := range []*outage.Client{outage.Pika, outage.Paho, outage.LibrdkafkaIdempotent, outage.FranzGo} {
		all = append(all, target{client.WithLogin(useTLS), 3, 3})
	}
	return all
}

// The cluster begins with three commands per machine and no edited file. Clients run during all later steps.
func TestClusterSurvivesTheChangesInTheGuide(t *testing.T) {
	c := install(t, false)
	c.checkAnonymousKafkaIsRefused()
	c.run(1, "trine acl allow app --producer --consumer --topic '*' --group '*'")
	c.startLoad(c.Installation, "", withLogins(false))
	firstDay := c.killAndRepair(c.addressOwner())

	c.run(1, "echo 'the password of ops' | trine user create ops --tags administrator --grant /")
	c.Env = []string{"TRINE_USER=ops:the password of ops"}
	c.run(1, "trine user delete guest --yes")
	c.repeatSetup()

	authority := certtest.NewAuthority(t, "machines")
	c.enableTLS(authority)
	firewall := c.enableFirewall()
	c.rebootWithLateAddresses()

	// The clients now have connections to HAProxy on machine 1, which are older than the reload for machine 4.
	began := time.Now()
	nodes.Check(t, c.MoveAddress(t.Context(), 1))
	c.checkTargets("move of the address", began)
	c.addMachine(4, "trine setup --nodes 10.0.0.1,10.0.0.2,10.0.0.3,10.0.0.4 --address 10.0.0.100", authority, firewall)
	afterReload := c.checkTargets("death of machine 3 after a reload", nodes.Must(c.PowerOff(3))(t))
	if lines := nodes.Must(c.Log("closed connections of an old HAProxy worker"))(t); len(lines) == 0 {
		t.Error("no connection to node 3 was older than the reload, so its death has not tested them")
	}

	c.addMachine(5, "trine setup --nodes 10.0.0.1,10.0.0.2,4=10.0.0.4,10.0.0.5 --address 10.0.0.100", authority, firewall)
	began = time.Now()
	c.follow(5, "trine node remove 3", "trine status --wait 10m")
	c.checkTargets("removal of node 3", began)
	for _, machine := range c.Running() {
		// Each machine asks its node for changes every two seconds, and the removal may have ended just now.
		nodes.Poller{Timeout: 10 * time.Second, Interval: 100 * time.Millisecond}.Await(t, "HAProxy's configuration", func() error {
			_, err := c.Run(machine, "grep -q node5 /etc/haproxy/haproxy.cfg; if grep node3 /etc/haproxy/haproxy.cfg; then exit 1; fi")
			return err
		})
	}

	// Idle consumers resume only if conntrackd has survived the firewall and the reboots, and works on the new machines.
	owner := c.addressOwner()
	lastDay := c.killWithIdleConsumers(owner)
	if max(afterReload, lastDay) > firstDay+backoffStep {
		t.Errorf("a dead machine cost %.1f s on the first day, but %.1f s after a reload, and %.1f s at the end", firstDay, afterReload, lastDay)
	}
	nodes.Check(t, c.PowerOn(t.Context(), owner))
	c.checkDelivery()
}

func (c *cluster) checkAnonymousKafkaIsRefused() {
	c.run(1, "trine topic create anonymous")
	client := nodes.Must(kgo.NewClient(kgo.SeedBrokers(c.Floating() + ":9092")))(c.t)
	defer client.Close()
	// HAProxy resets connections until its next health check finds a ready node. ApiVersions needs no login.
	nodes.Poller{Timeout: 30 * time.Second, Interval: 100 * time.Millisecond}.Await(c.t, "the floating address", func() error {
		_, err := kmsg.NewPtrApiVersionsRequest().RequestWith(c.t.Context(), client)
		return err
	})
	ctx, cancel := context.WithTimeout(c.t.Context(), 3*time.Second)
	defer cancel()
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: "anonymous"}).FirstErr(); err == nil {
		c.t.Error("a Kafka client has written without a login")
	}
	if lines := nodes.Must(c.Log("--anonymous-from"))(c.t); len(lines) == 0 {
		c.t.Error("no node has logged that it refused the client")
	}
}

// repeatSetup checks that the command changes nothing on a working machine, and repairs a broken one without a login.
func (c *cluster) repeatSetup() {
	began, owner := time.Now(), c.addressOwner()
	if output := c.follow(owner, outage.SetupCommand); !strings.Contains(output, "already set up") {
		c.t.Errorf("a second run has changed something:\n%s", output)
	}
	const files = "cat /etc/haproxy/haproxy.cfg /etc/keepalived/keepalived.conf"
	before := c.run(owner, files)
	c.run(owner, ": >/etc/haproxy/haproxy.cfg; rm /etc/keepalived/keepalived.conf; systemctl stop conntrackd")
	c.follow(owner, outage.SetupCommand)
	if longest := c.checkTargets("repair of the owner's files", began); longest > 1 || c.addressOwner() != owner {
		c.t.Errorf("the repair has interrupted clients for %.1f s, or moved the address", longest)
	}
	if after := c.run(owner, "systemctl -q is-active conntrackd; "+files); after != before {
		c.t.Errorf("the files have changed from\n%s\nto\n%s", before, after)
	}
}

func (c *cluster) installCertificate(machine int, authority *certtest.Authority) {
	cert, key := authority.Sign(int64(1+machine), pkix.Name{CommonName: "node"}, c.Floating(), floatingName, c.IP(machine))
	for name, from := range map[string]string{"node.pem": cert, "node.key": key, "ca.pem": authority.File} {
		nodes.Check(c.t, c.Machine(machine).WriteFile("/etc/trine/"+name, string(nodes.Must(os.ReadFile(from))(c.t))))
	}
}

// enableTLS replaces the clients with ones that use TLS, and then turns the plaintext listeners off.
func (c *cluster) enableTLS(authority *certtest.Authority) {
	restartAll := func(event, edit string) {
		for machine := 1; machine <= outage.Machines; machine++ {
			began := time.Now()
			c.follow(machine, edit, checkConfig, "systemctl restart trine", "trine status --wait 10m")
			c.checkTargets(fmt.Sprint(event, " on machine ", machine), began)
		}
	}
	for machine := 1; machine <= outage.Machines; machine++ {
		c.installCertificate(machine, authority)
	}
	restartAll("TLS", enableTLS)
	plain := *c
	c.t.Setenv("SSL_CERT_FILE", authority.File)
	c.startLoad(c.Installation, "", withLogins(true))
	plain.checkDelivery()
	plain.load.Close()
	c.Env = append(c.Env, "TRINE_HTTP=https://"+c.Floating()+":15671", "TRINE_CA=/etc/trine/ca.pem")
	restartAll("end of plaintext", disablePlaintext)
	for _, machine := range c.Running() {
		if open := c.run(machine, "ss -Hltn '( sport = 5672 or sport = 1883 or sport = 9092 or sport = 15672 )'"); open != "" {
			c.t.Errorf("machine %d still has plaintext ports:\n%s", machine, open)
		}
	}
}

// enableFirewall drops all input except what setup has printed. It returns the file for further machines.
func (c *cluster) enableFirewall() string {
	rules := regexp.MustCompile(`(?m)^  .* accept\n`).FindAllString(c.follow(1, outage.SetupCommand), -1)
	firewall := "flush ruleset\ntable inet filter {\nchain input {\ntype filter hook input priority 0; policy drop;\n" + strings.Join(rules, "") + "}\n}\n"
	began, owner := time.Now(), c.addressOwner()
	for _, machine := range c.Running() {
		c.loadFirewall(machine, firewall)
		c.run(machine, "nft list table ip trine") // the rule for conntrackd has survived the flush
	}
	c.checkTargets("firewall", began)
	if now := c.addressOwner(); now != owner {
		c.t.Errorf("the firewall has moved the address from machine %d to %d", owner, now)
	}
	return firewall
}

func (c *cluster) loadFirewall(machine int, firewall string) {
	nodes.Check(c.t, c.Machine(machine).WriteFile("/etc/nftables.conf", firewall))
	c.run(machine, "systemctl enable --now nftables")
}

func (c *cluster) rebootWithLateAddresses() {
	for _, machine := range c.Running() {
		name, began := c.describe(machine), time.Now()
		c.Machine(machine).AddressDelay = 8 * time.Second
		c.reboot(machine)
		c.checkTargets("reboot of "+name, began)
		// conntrackd fails until the machine has its address, so its next attempt can come after the cluster is healthy.
		nodes.Poller{Timeout: 10 * time.Second, Interval: 100 * time.Millisecond}.Await(c.t, "conntrackd", func() error {
			_, err := c.Run(machine, "systemctl is-active conntrackd")
			return err
		})
		c.run(machine, "for unit in haproxy keepalived trine-haproxy; do systemctl is-active $unit; done")
	}
}

// copyNodeFile copies the trine.toml of machine 1 to another machine, with a node ID and its own address.
func (c *cluster) copyNodeFile(machine, id int) {
	nodes.Check(c.t, c.Copy(1, machine, "/etc/trine/trine.toml"))
	c.run(machine, fmt.Sprintf(`sed -i 's/^node = .*/node = %d/; s/^bind = .*/bind = "%s"/' /etc/trine/trine.toml`, id, c.IP(machine)))
}

// addMachine sets up a machine with the edited file of machine 1, and waits for the rebalancing.
func (c *cluster) addMachine(machine int, command string, authority *certtest.Authority, firewall string) {
	nodes.Check(c.t, c.AddMachines(c.t.Context(), machine))
	nodes.Check(c.t, c.Copy(1, machine, "/etc/trine/secret"))
	c.loadFirewall(machine, firewall)
	if _, err := c.Follow(machine, command); err == nil || !strings.Contains(err.Error(), "has a TLS listener") {
		c.t.Fatalf("setup of a node without TLS: %v", err)
	}
	c.copyNodeFile(machine, machine)
	c.installCertificate(machine, authority)
	began := time.Now()
	c.follow(machine, command)
	time.Sleep(20 * time.Second) // rebalancing begins after 10 s
	c.checkTargets(fmt.Sprint("addition of machine ", machine), began)
}
