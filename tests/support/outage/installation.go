package outage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"trine/internal/launch"
	"trine/internal/launch/netns"
	"trine/tests/support/systemd"
)

const (
	guideSubnet = "10.0.0."
	maxMachines = 6
)

// guidePages have the commands that set up and change a cluster.
var guidePages = []string{"docs/operate/HIGH-AVAILABILITY.md", "docs/operate/NODES.md"}

// Installation is a Trine cluster on machines with systemd, which was set up with the commands of the guide.
type Installation struct {
	cluster
	// Env is the environment of all commands, such as the login of trine.
	Env []string

	guide    string
	settings []string // the contents of /etc/default/trine
	machines map[int]*systemd.Machine
	logs     map[int]string // what Log has last read
}

// BuildPackage wraps a binary of trine in the deb package, and returns the path of that in dir.
func BuildPackage(repository, program, dir string) (string, error) {
	program, err := filepath.Abs(program)
	if err != nil {
		return "", err
	}
	build := exec.Command("go", "run", ".", "-deb-of", program, "-out", dir)
	build.Dir = filepath.Join(repository, "release")
	out, err := build.CombinedOutput()
	found, _ := filepath.Glob(filepath.Join(dir, "*.deb")) // the pattern is valid
	if err != nil || len(found) != 1 {
		return "", errors.Join(fmt.Errorf("failed to build the package (run tests/install --long):\n%s", out), err)
	}
	return found[0], nil
}

// NewInstallation returns a subnet without machines. With anonymous, the caller's Kafka and RocketMQ clients will need no login.
func NewInstallation(config Config, anonymous bool) (_ *Installation, err error) {
	in := &Installation{cluster: cluster{config: config}, settings: []string{launch.CrashOnPanic},
		machines: map[int]*systemd.Machine{}, logs: map[int]string{}}
	for _, page := range guidePages {
		text, err := os.ReadFile(filepath.Join(config.Repository, page))
		if err != nil {
			return nil, err
		}
		in.guide += string(text)
	}
	if in.network, err = netns.New(netns.Config{Hosts: maxMachines}); err != nil {
		return nil, err
	}
	in.broker = trine{&in.cluster, func(command string) (string, error) { return in.Run(in.Running()[0], command) }}
	if anonymous {
		in.settings = append(in.settings, "TRINE_ANONYMOUS_FROM="+in.IP(netns.Caller))
	}
	return in, nil
}

// Neighbor returns an installation for a second cluster in the same subnet, with another floating address. Its machines
// get the given package, and need other numbers than those of in. Close it before in.
func (in *Installation) Neighbor(deb string) *Installation {
	config := in.config
	config.Trine = deb
	return &Installation{cluster: cluster{config: config, network: in.network, neighbor: true}, guide: in.guide, settings: in.settings,
		machines: map[int]*systemd.Machine{}, logs: map[int]string{}}
}

// Prepare follows the guide up to trine setup: it adds machines, and gives them a new secret.
func (in *Installation) Prepare(ctx context.Context, ids ...int) error {
	if err := in.AddMachines(ctx, ids...); err != nil {
		return err
	}
	_, err := in.Follow(ids[0], "(umask 077; trine secret new > /etc/trine/secret)")
	for _, id := range ids {
		err = errors.Join(err, in.Copy(ids[0], id, "/etc/trine/secret"))
	}
	return err
}

// Install follows the guide up to a healthy cluster with the user app.
func (in *Installation) Install(ctx context.Context) error {
	if err := in.Prepare(ctx, 1, 2, 3); err != nil {
		return err
	}
	for id := 1; id <= Machines; id++ {
		if _, err := in.Follow(id, SetupCommand); err != nil {
			return err
		}
	}
	for _, command := range []string{"trine status --wait 60s", createUser} {
		if _, err := in.Follow(1, command); err != nil {
			return err
		}
	}
	return nil
}

// SetupCommand is the guide's command for the first three machines.
const SetupCommand = "trine setup --nodes 10.0.0.1,10.0.0.2,10.0.0.3 --address 10.0.0.100"

// AddMachines boots new machines, and installs the packages on them.
func (in *Installation) AddMachines(ctx context.Context, ids ...int) error {
	for _, id := range ids {
		m, err := systemd.New(installed(), filepath.Join(in.config.Dir, fmt.Sprint("machine", id)), in.network, id)
		if err != nil {
			return err
		}
		in.machines[id] = m
		err = errors.Join(m.WriteFile("/etc/default/trine", strings.Join(in.settings, "\n")+"\n"),
			exec.Command("cp", in.config.Trine, m.Path("/root/trine_VERSION_amd64.deb")).Run())
		if err = errors.Join(err, m.Boot(ctx)); err != nil {
			return err
		}
	}
	failures := make([]error, len(ids))
	var installing sync.WaitGroup
	for i, id := range ids {
		installing.Go(func() {
			_, failures[i] = in.Follow(id, "apt install -y --no-install-recommends ./trine_VERSION_amd64.deb "+
				"haproxy keepalived conntrackd nftables resource-agents curl")
		})
	}
	installing.Wait()
	return errors.Join(failures...)
}

// Close turns all machines off, and removes the network unless that belongs to a neighbor.
func (in *Installation) Close() (err error) {
	for _, m := range in.machines {
		err = errors.Join(err, m.PowerOff())
	}
	if !in.neighbor {
		in.network.Close()
	}
	return err
}

// Machine returns a machine that was added.
func (in *Installation) Machine(id int) *systemd.Machine { return in.machines[id] }

// Running returns the machines that are on, in ascending order.
func (in *Installation) Running() []int {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(in.machines)), func(id int) bool { return !in.machines[id].Running() })
}

// Run runs a shell command on a machine, and returns its standard output.
func (in *Installation) Run(id int, command string) (string, error) {
	m := in.machines[id]
	m.Env = in.Env
	return m.Run(command)
}

// Follow is like Run for lines of the guide, whose addresses it replaces. It fails if the guide does not have them.
func (in *Installation) Follow(id int, command string) (string, error) {
	if !strings.Contains(in.guide, command+"\n") {
		return "", fmt.Errorf("the pages %q do not have the command %q", guidePages, command)
	}
	return in.Run(id, in.Localize(command))
}

// Localize replaces the guide's addresses with those of the test's subnet.
func (in *Installation) Localize(text string) string {
	return strings.ReplaceAll(text, guideSubnet, in.prefix())
}

// Copy copies a file between machines, as scp would for root.
func (in *Installation) Copy(from, to int, name string) error {
	if from == to {
		return nil
	}
	if out, err := exec.Command("cp", in.machines[from].Path(name), in.machines[to].Path(name)).CombinedOutput(); err != nil {
		return fmt.Errorf("copy %s to machine %d: %w: %s", name, to, err, out)
	}
	return nil
}

// AddressOwner waits until exactly one running machine has the floating address, and returns that machine.
func (in *Installation) AddressOwner(ctx context.Context) (int, error) {
	return in.awaitOwner(ctx, in.Running(), in.Run)
}

// MoveAddress moves the floating address to a machine.
func (in *Installation) MoveAddress(ctx context.Context, owner int) error {
	for _, verb := range []string{"stop", "start"} {
		for _, id := range in.Running() {
			if id == owner {
				continue
			}
			if _, err := in.Run(id, "systemctl "+verb+" keepalived"); err != nil {
				return err
			}
		}
		if _, err := in.AddressOwner(ctx); err != nil {
			return err
		}
	}
	return nil
}

// PowerOff drops all packets of a machine and kills its processes. It returns the time of the fault.
func (in *Installation) PowerOff(id int) (time.Time, error) {
	err := in.network.Disconnect(id)
	fault := time.Now()
	return fault, errors.Join(err, in.machines[id].PowerOff())
}

// PowerOn boots a machine, and waits until the cluster is healthy.
func (in *Installation) PowerOn(ctx context.Context, id int) error {
	if err := in.machines[id].Boot(ctx); err != nil {
		return err
	}
	return in.AwaitHealthy(id)
}

// AwaitHealthy waits until a machine's node runs, and the cluster is healthy.
func (in *Installation) AwaitHealthy(id int) error {
	_, err := in.Run(id, "timeout 120 sh -c 'until systemctl is-active trine; do sleep 0.25; done'; trine status --wait 2m")
	return err
}

// Disconnect drops all packets of a machine until reconnect is called. Its processes keep running.
func (in *Installation) Disconnect(id int) (reconnect func() error, err error) {
	return func() error { return in.network.Reconnect(id) }, in.network.Disconnect(id)
}

// Log returns the lines with the given text that the services have logged on all machines. For a machine that is off,
// it uses the log of the previous call.
func (in *Installation) Log(text string) (lines []string, err error) {
	for _, id := range in.Running() {
		if in.logs[id], err = in.Run(id, "journalctl --output short-precise -u trine -u trine-haproxy -u haproxy -u keepalived"); err != nil {
			return nil, err
		}
	}
	for _, log := range in.logs {
		for line := range strings.Lines(log) {
			if strings.Contains(line, text) {
				lines = append(lines, line)
			}
		}
	}
	return lines, nil
}
