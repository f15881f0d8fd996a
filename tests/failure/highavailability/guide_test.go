//go:build full

package highavailability

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"trine/internal/launch"
	"trine/tests/support/nodes"
	"trine/tests/support/outage"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

// cluster is an installation that follows the guide, with running clients.
type cluster struct {
	*outage.Installation
	clients
}

func newConfig(t *testing.T) outage.Config {
	dir := nodes.Must(os.MkdirTemp(os.Getenv("HA_KEEP"), "ha"))(t) // t.TempDir is too long for Unix sockets
	if os.Getenv("HA_KEEP") == "" {
		t.Cleanup(func() { os.RemoveAll(dir) })
	} else {
		t.Log("the logs are in", dir)
	}
	return outage.Config{Repository: nodes.Must(filepath.Abs("../../.."))(t), Trine: nodes.Must(nodes.Program())(t), Dir: dir}
}

// newSite starts emulated machines, which end with the test.
func newSite(t *testing.T, start func(outage.Config) (*outage.Site, error)) *outage.Site {
	site := nodes.Must(start(newConfig(t)))(t)
	t.Cleanup(site.Close)
	return site
}

// buildPackage returns the path of a deb with the given binary.
func buildPackage(t *testing.T, program string) string {
	return nodes.Must(outage.BuildPackage(nodes.Must(filepath.Abs("../../.."))(t), program, t.TempDir()))(t)
}

// newSubnet returns a cluster without machines. Those that are added get a package with the given binary.
func newSubnet(t *testing.T, program string, anonymous bool) *cluster {
	config := newConfig(t)
	config.Trine = buildPackage(t, program)
	return newCluster(t, nodes.Must(outage.NewInstallation(config, anonymous))(t))
}

// newCluster closes an installation when the test ends.
func newCluster(t *testing.T, in *outage.Installation) *cluster {
	t.Cleanup(func() {
		// systemd restarts a process that has crashed, so only the log shows it.
		if crashes, err := in.Log("goroutine 1 "); err != nil || len(crashes) > 0 {
			t.Errorf("crashes %q, error %v", crashes, err)
		}
		nodes.Check(t, in.Close())
	})
	return &cluster{Installation: in, clients: clients{t: t}}
}

// install returns a cluster without clients.
func install(t *testing.T, anonymous bool) *cluster {
	c := newSubnet(t, nodes.Must(nodes.Program())(t), anonymous)
	nodes.Check(t, c.Install(t.Context()))
	return c
}

// start returns a cluster with all clients, whose metadata leader also has the floating address.
func start(t *testing.T) *cluster {
	c := install(t, true)
	nodes.Check(t, c.MoveAddress(t.Context(), nodes.Must(c.Leader(t.Context()))(t)))
	c.startSelected(c.Installation)
	return c
}

func (c *cluster) run(machine int, command string) string {
	c.t.Helper()
	return nodes.Must(c.Run(machine, command))(c.t)
}

// follow runs commands that must be in the guide.
func (c *cluster) follow(machine int, commands ...string) (output string) {
	c.t.Helper()
	for _, command := range commands {
		output += nodes.Must(c.Follow(machine, command))(c.t)
	}
	return output
}

// reboot restarts a machine, and waits until the cluster is healthy.
func (c *cluster) reboot(machine int) {
	c.t.Helper()
	c.run(machine, "systemd-run --on-active=0.1 --timer-property=AccuracySec=10ms reboot") // reboot would kill this shell
	nodes.Check(c.t, c.Machine(machine).AwaitShutdown(c.t.Context()))
	time.Sleep(5 * time.Second) // the firmware
	nodes.Check(c.t, c.PowerOn(c.t.Context(), machine))
}

func (c *cluster) addressOwner() int { return nodes.Must(c.AddressOwner(c.t.Context()))(c.t) }

// describe returns a machine's number and its current roles.
func (c *cluster) describe(machine int) string {
	text := fmt.Sprint("machine ", machine)
	if machine == c.addressOwner() {
		text += ", owner of the address"
	}
	if machine == nodes.Must(c.Leader(c.t.Context()))(c.t) {
		text += ", metadata leader"
	}
	return text
}

// killAndRepair turns a machine off until the clients have recovered. Its return must not interrupt them either. The
// result is the longest interruption after its death.
func (c *cluster) killAndRepair(machine int) (longest float64) {
	name := c.describe(machine)
	fault := nodes.Must(c.PowerOff(machine))(c.t)
	longest = c.checkTargets("death of "+name, fault)
	began := time.Now()
	nodes.Check(c.t, c.PowerOn(c.t.Context(), machine))
	c.checkTargets(fmt.Sprint("return of machine ", machine), began)
	return longest
}

// killWithIdleConsumers turns a machine off while no messages flow, and returns the longest interruption. An idle consumer
// sends nothing, so it cannot notice by itself that the other end of its connection is gone.
func (c *cluster) killWithIdleConsumers(machine int) (longest float64) {
	name := c.describe(machine)
	nodes.Check(c.t, c.load.Pause())
	time.Sleep(6 * time.Second) // the consumers acknowledge, and commit their offsets
	fault := nodes.Must(c.PowerOff(machine))(c.t)
	nodes.Check(c.t, c.load.Resume())
	return c.checkTargets("death of "+name, fault)
}

func TestClientsSurviveTheDeathOfEachMachine(t *testing.T) {
	c := start(t)
	first := c.addressOwner()
	if leader := nodes.Must(c.Leader(t.Context()))(t); leader != first {
		t.Fatalf("before any fault, machine %d has the address and machine %d leads the metadata; expected the same", first, leader)
	}
	c.killAndRepair(first)
	// The second victim does not have the address, so that HAProxy alone has to free the clients.
	third := c.addressOwner()
	if third == first {
		t.Fatalf("the address moved back to machine %d", first)
	}
	c.killAndRepair(1 + 2 + 3 - first - third)
	c.killAndRepair(third)
	c.checkDelivery()
}

func TestIdleConsumersResumeWhenTheAddressMoves(t *testing.T) {
	c := start(t)
	first := c.addressOwner()
	c.killWithIdleConsumers(first)
	c.checkDelivery()
	c.checkBurstIsShared(1 + 2 + 3 - first - c.addressOwner()) // the remaining machine
}

// A disconnected owner keeps the address. When its network returns, it has to give the address up.
func TestIdleConsumersResumeWhenTwoOwnersOfTheAddressMeet(t *testing.T) {
	c := start(t)
	if c.addressOwner() != 1 { // machine 1 has the highest priority
		c.killAndRepair(c.addressOwner())
	}
	if owner := c.addressOwner(); owner != 1 {
		t.Fatalf("machine %d has the address, expected machine 1", owner)
	}
	began := time.Now()
	reconnect := nodes.Must(c.Disconnect(1))(t)
	c.checkTargets("disconnection of machine 1", began)
	nodes.Check(t, c.load.Pause())
	time.Sleep(6 * time.Second) // the consumers acknowledge, and commit their offsets
	const successor = 2         // the machine with the next priority
	began = time.Now()
	nodes.Check(t, errors.Join(reconnect(), c.load.Resume()))
	c.checkTargets("reconnection of machine 1", began)
	if owner := c.addressOwner(); owner != successor {
		t.Errorf("machine %d has the address, expected that machine %d keeps it", owner, successor)
	}
	c.checkDelivery()
}

func TestRollingRestartOfNodesMeetsTheTargets(t *testing.T) {
	c := start(t)
	for machine := 1; machine <= outage.Machines; machine++ {
		name, began := c.describe(machine), time.Now()
		c.follow(machine, "systemctl restart trine", "trine status --wait 10m")
		c.checkTargets("restart of Trine on "+name, began)
	}
	c.checkDelivery()
}

func TestRollingRestartOfMachinesMeetsTheTargets(t *testing.T) {
	c := start(t)
	for machine := 1; machine <= outage.Machines; machine++ {
		name, began := c.describe(machine), time.Now()
		c.follow(machine, "systemctl stop trine")
		c.checkTargets("stop of Trine on "+name, began)
		began = time.Now()
		c.follow(machine, "systemctl stop keepalived")
		c.reboot(machine)
		c.checkTargets("reboot of "+name, began)
	}
	c.checkDelivery()
}

func TestFullCPULoadDropsNoNode(t *testing.T) {
	duration := nodes.Must(time.ParseDuration(cmp.Or(os.Getenv("HA_CPU_LOAD"), "10m")))(t)
	c := start(t)
	const dropped, moved = " is DOWN", "Entering MASTER STATE"
	logged := func(text string) []string { return nodes.Must(c.Log(text))(t) }
	before := map[string][]string{dropped: logged(dropped), moved: logged(moved)}
	var spinners launch.Cluster
	for i := range 2 * runtime.NumCPU() {
		spinners = append(spinners, &launch.Process{Name: fmt.Sprint("spinner ", i), Program: "sh", Args: []string{"-c", "while :; do :; done"}, Log: os.DevNull})
	}
	t.Cleanup(spinners.Kill)
	nodes.Check(t, spinners.Start())
	time.Sleep(duration)
	spinners.Kill()
	for text, earlier := range before {
		if lines := logged(text); len(lines) != len(earlier) {
			t.Errorf("%q was logged %d times under load:\n%s", text, len(lines)-len(earlier), strings.Join(lines, ""))
		}
	}
	c.checkDelivery()

	// A real failure must appear in the same logs, or the check above proves nothing.
	nodes.Must(c.PowerOff(c.addressOwner()))(t)
	for text, earlier := range before {
		for deadline := time.Now().Add(time.Minute); len(logged(text)) == len(earlier); time.Sleep(100 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("%q was not logged after a machine died", text)
			}
		}
	}
}
