//go:build full

package highavailability

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"trine/tests/support/nodes"
	"trine/tests/support/outage"
)

// releaseWithFixedRouterID is 0.13.0, whose setup gives every cluster the VRRP ID 51.
const releaseWithFixedRouterID = "37acdd4d"

const (
	takeover      = "Entering MASTER STATE"
	neighborSetup = "trine setup --nodes 10.0.0.4,10.0.0.5,10.0.0.6 --address 10.0.0.101"
)

// The first cluster was set up by an earlier release. Its clients run during all steps.
func TestTwoClustersShareASubnet(t *testing.T) {
	c := newSubnet(t, nodes.BuildRelease(t, releaseWithFixedRouterID), false)
	nodes.Check(t, c.Install(t.Context()))
	c.run(1, "trine acl allow app --producer --consumer --topic '*' --group '*'")
	c.startLoad(c.Installation, "", withLogins(false))
	deb := buildPackage(t, nodes.Must(nodes.Program())(t))
	c.upgrade(deb)

	other := newCluster(t, c.Neighbor(deb))
	nodes.Check(t, other.Prepare(t.Context(), 4, 5, 6))
	c.keepsAddress("setup of the second cluster", func() {
		other.expectRefusal(4, strings.Replace(neighborSetup, ".101", ".100", 1), "which is not in --nodes")
		for _, machine := range other.Running() {
			other.run(machine, other.Localize(neighborSetup))
		}
		other.run(4, "trine status --wait 60s")
		other.expectRouterID(101)
	})
	c.keepsAddress("death of the second cluster's owner", func() {
		owner := other.addressOwner()
		nodes.Must(other.PowerOff(owner))(t)
		other.addressOwner()
		nodes.Check(t, other.PowerOn(t.Context(), owner))
	})

	c.changeRouterID(other)
	before := other.takeovers()
	// conntrackd has to learn the connections that are older than its own process, from both of its peers.
	for _, victim := range c.Running() {
		began := time.Now()
		nodes.Check(t, c.MoveAddress(t.Context(), victim))
		c.checkTargets(fmt.Sprint("move of the address to machine ", victim), began)
		for _, machine := range slices.DeleteFunc(c.Running(), func(m int) bool { return m == victim }) {
			began = time.Now()
			c.reboot(machine)
			c.checkTargets(fmt.Sprint("reboot of machine ", machine), began)
		}
		if owner := c.addressOwner(); owner != victim {
			t.Errorf("the reboots have moved the address from machine %d to %d", victim, owner)
		}
		c.killWithIdleConsumers(victim)
		nodes.Check(t, c.PowerOn(t.Context(), victim))
	}
	c.checkDelivery()
	if after := other.takeovers(); !slices.Equal(after, before) {
		t.Errorf("the faults of the first cluster have moved the address of the second: got %q, want %q", after, before)
	}
	other.run(4, "trine check")
}

// takeovers returns the log entries of the machines that have taken the floating address.
func (c *cluster) takeovers() []string {
	return slices.Sorted(slices.Values(nodes.Must(c.Log(takeover))(c.t)))
}

// keepsAddress checks that an event does not move the floating address, not even for a moment.
func (c *cluster) keepsAddress(event string, do func()) {
	c.t.Helper()
	began, before := time.Now(), c.takeovers()
	do()
	c.checkTargets(event, began)
	if after := c.takeovers(); !slices.Equal(after, before) {
		c.t.Errorf("%s has moved the address: got %q, want %q", event, after, before)
	}
}

func (c *cluster) expectRouterID(id int) {
	c.t.Helper()
	for _, machine := range c.Running() {
		c.run(machine, fmt.Sprintf("cat %s; grep -q 'virtual_router_id %d$' %[1]s", keepalivedFile, id))
	}
}

// upgrade installs a package, and runs its setup. That keeps the VRRP ID while no other router uses it.
func (c *cluster) upgrade(deb string) {
	for _, machine := range c.Running() {
		nodes.Check(c.t, c.Machine(machine).WriteFile("/root/new.deb", string(nodes.Must(os.ReadFile(deb))(c.t))))
		c.run(machine, "dpkg --unpack new.deb") // the time until a failed send counts as an interruption
		c.keepsAddress(fmt.Sprint("upgrade of machine ", machine), func() {
			c.run(machine, "dpkg --configure trine")
			nodes.Check(c.t, c.AwaitHealthy(machine))
			c.follow(machine, outage.SetupCommand)
		})
	}
	c.expectRouterID(51)
}

// changeRouterID sets the ID 51 in the other cluster too, as release 0.13.0 would, and repeats the setup of this one.
func (c *cluster) changeRouterID(other *cluster) {
	for _, machine := range other.Running() {
		other.run(machine, "sed -i 's/virtual_router_id .*/virtual_router_id 51/' "+keepalivedFile+"; systemctl reload keepalived")
	}
	var running sync.WaitGroup
	for _, machine := range c.Running() {
		running.Go(func() {
			if _, err := c.Follow(machine, outage.SetupCommand); err != nil {
				c.t.Error(err)
			}
		})
	}
	running.Wait()
	c.checkTargets("change of the VRRP ID", time.Now()) // until now, the conflict has disrupted the clients
	c.expectRouterID(100)
	c.keepsAddress("the time after the change", func() { c.addressOwner() })
}
