package setup

import (
	"crypto/md5"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"trine/internal/admin"
	"trine/internal/cli/haproxy"
)

// host is the operating system.
type host struct {
	root      string // the directory that stands for /
	isRoot    bool
	addresses []localAddress
	installed func(program string) bool
	run       func(command ...string) (output string, err error)
	accepts   func(netip.AddrPort) bool // reports whether a TCP port is open
	resolve   func(name string) (netip.Addr, error)
	survey    func(*Machine) (survey, error)
	sleep     func(time.Duration)
	// planned derives the listeners of all nodes from the configuration file of one.
	planned func(file string) ([]admin.NodeListeners, error)
}

// searchPath does not depend on how the user became root, and is what the services get.
const searchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

func thisHost(planned func(string) ([]admin.NodeListeners, error)) (*host, error) {
	// The service does not get this shell's variables, so they must not affect the validation of its file.
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "TRINE_") {
			os.Unsetenv(name)
		}
	}
	os.Setenv("PATH", searchPath)
	h := &host{root: "/", isRoot: os.Geteuid() == 0, sleep: time.Sleep, planned: planned, resolve: haproxy.Resolve, survey: surveySubnet}
	h.installed = func(program string) bool {
		_, err := exec.LookPath(program)
		return err == nil
	}
	h.run = func(command ...string) (string, error) {
		out, err := exec.Command(command[0], command[1:]...).CombinedOutput()
		if err != nil {
			err = fmt.Errorf("%s: %w: %s", strings.Join(command, " "), err, strings.TrimSpace(string(out)))
		}
		return string(out), err
	}
	h.accepts = func(address netip.AddrPort) bool {
		conn, err := net.DialTimeout("tcp", address.String(), time.Second)
		if err == nil {
			conn.Close()
		}
		return err == nil
	}
	var err error
	if h.addresses, err = localAddresses(); err != nil {
		return nil, fmt.Errorf("list the network interfaces: %w", err)
	}
	return h, nil
}

// inUserNamespace reports whether root lacks some privileges because its user IDs are mapped, as in a container.
func (h *host) inUserNamespace() (bool, error) {
	mapping, err := h.read("/proc/self/uid_map") // missing if the kernel has no user namespaces
	return mapping != "" && !slices.Equal(strings.Fields(mapping), []string{"0", "0", "4294967295"}), err
}

func localAddresses() (all []localAddress, err error) {
	devices, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	for _, device := range devices {
		addresses, err := device.Addrs()
		if err != nil {
			return nil, err
		}
		for _, address := range addresses {
			if prefix, err := netip.ParsePrefix(address.String()); err == nil && prefix.Addr().IsGlobalUnicast() {
				all = append(all, localAddress{device.Name, prefix})
			}
		}
	}
	return all, nil
}

func (h *host) path(name string) string { return filepath.Join(h.root, name) }

func (h *host) exists(name string) bool {
	_, err := os.Stat(h.path(name))
	return err == nil
}

// read returns the exact contents of a file, or "" if it does not exist.
func (h *host) read(name string) (string, error) {
	text, err := os.ReadFile(h.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(text), err
}

// isPackaged reports whether a file still has the text that its package installed.
func (h *host) isPackaged(name, text string) bool {
	if packaged, _ := h.read(packagedNodeFile); name == nodeFile && text == packaged {
		return true
	}
	// The command fails if a package is missing, but still lists the others.
	checksums, _ := h.run("dpkg-query", "--show", "--showformat=${Conffiles}\n", "trine", "haproxy", "keepalived", "conntrackd")
	return strings.Contains(checksums, fmt.Sprintf(" %s %x", name, md5.Sum([]byte(text))))
}

// property returns a property of a service, such as ActiveState.
func (h *host) property(unit, name string) (string, error) {
	value, err := h.run("systemctl", "show", "--value", "--property", name, unit+".service")
	return strings.TrimSpace(value), err
}

// checkRequirements returns an error if the machine lacks something that m needs. It sets m.Tickle.
func (h *host) checkRequirements(m *Machine) error {
	if !h.isRoot {
		return errors.New("trine setup writes to /etc and starts services; run it as root")
	}
	if !h.exists("/run/systemd/system") {
		return errors.New("trine setup requires systemd; for containers, see operate/CONTAINERS.md in the manual")
	}
	if state, err := h.property(nodeUnit, "LoadState"); err != nil || state != "loaded" {
		return errors.Join(errors.New("trine.service is not available; install Trine's deb or rpm package"), err)
	}
	if !m.balanced() {
		return nil
	}
	if !h.installed("dpkg-query") {
		return errors.New("--address requires Debian or a system based on it; elsewhere, omit it and use a separate load balancer")
	}
	var missing []string
	for _, need := range [][2]string{{"haproxy", "haproxy"}, {"keepalived", "keepalived"}, {"conntrackd", "conntrackd"},
		{"nft", "nftables"}, {"curl", "curl"}, {"ss", "iproute2"}} {
		if !h.installed(need[0]) {
			missing = append(missing, need[1])
		}
	}
	tickle := []string{"/usr/libexec/heartbeat/tickle_tcp", "/usr/lib/heartbeat/tickle_tcp"}
	if i := slices.IndexFunc(tickle, h.exists); i >= 0 {
		m.Tickle = tickle[i]
	} else if release, _ := h.read("/etc/os-release"); strings.Contains(release, "noble") { // Ubuntu 24.04 has split the package
		missing = append(missing, "resource-agents-extra")
	} else {
		missing = append(missing, "resource-agents")
	}
	if len(missing) > 0 {
		return fmt.Errorf("--address requires more packages; run: apt install --no-install-recommends %s", strings.Join(missing, " "))
	}
	return nil
}
