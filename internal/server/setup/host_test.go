package setup

import (
	"crypto/md5"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/admin"
	"trine/internal/util/atomicfile"
)

const (
	threeNodes = "10.0.0.1,10.0.0.2,10.0.0.3"
	floating   = "10.0.0.100"

	conntrackdFile = "/etc/conntrackd/conntrackd.conf"
)

// fakeHost is the machine 10.0.0.2 after the packages and the secret were installed.
type fakeHost struct {
	*host
	t *testing.T

	properties map[string]string // by "unit property"
	access     string            // the secret's owner and mode
	failing    string            // commands that begin with it fail
	open       []string          // the ports of other machines
	heard      survey
	journal    string
	changes    []string // the commands that have changed something
}

func newFakeHost(t *testing.T) *fakeHost {
	h := &fakeHost{t: t, access: "root 644", properties: map[string]string{"trine LoadState": "loaded", "trine SubState": "start"}}
	h.host = &host{root: t.TempDir(), isRoot: true, run: h.execute, sleep: func(time.Duration) {},
		addresses: []localAddress{{"eth0", netip.MustParsePrefix("192.168.0.2/24")}, {"ens5", netip.MustParsePrefix("10.0.0.2/24")}},
		installed: func(string) bool { return true },
		accepts:   func(at netip.AddrPort) bool { return slices.Contains(h.open, at.String()) },
		survey:    func(*Machine) (survey, error) { return h.heard, nil },
		resolve: func(name string) (netip.Addr, error) {
			if name != "mq.example.test" {
				return netip.Addr{}, errors.New("no such host")
			}
			return netip.MustParseAddr(floating), nil
		},
		planned: func(string) ([]admin.NodeListeners, error) {
			http := admin.Listener{Name: "http", Flag: "http", Address: "10.0.0.2:15672", Host: "10.0.0.2"}
			return []admin.NodeListeners{{Node: 2, Addresses: map[string]string{"load-balancer": floating},
				Settings: &admin.ListenerSettings{Listeners: []admin.Listener{http}}}}, nil
		}}
	for _, unit := range []string{nodeUnit, followerUnit, keepalivedUnit} {
		h.properties[unit+" ActiveState"], h.properties[unit+" UnitFileState"] = "inactive", "disabled"
	}
	for _, unit := range []string{haproxyUnit, conntrackdUnit} {
		h.properties[unit+" ActiveState"], h.properties[unit+" UnitFileState"] = "active", "enabled"
	}
	for name, text := range map[string]string{nodeFile: "# packaged\n", packagedNodeFile: "# packaged\n", haproxyFile: "default\n",
		conntrackdFile: "default\n", secretFile: "a secret of enough length\n", "/run/systemd/system/unit": "", "/usr/libexec/heartbeat/tickle_tcp": ""} {
		h.write(name, text)
	}
	return h
}

func (h *fakeHost) execute(command ...string) (string, error) {
	line, last := strings.ReplaceAll(strings.Join(command, " "), h.root, ""), command[len(command)-1]
	switch {
	case h.failing != "" && strings.HasPrefix(line, h.failing):
		return "", errors.New(strings.Join(command, " ") + ": failed")
	case strings.HasPrefix(line, "systemctl show"):
		return h.properties[strings.TrimSuffix(last, ".service")+" "+command[4]] + "\n", nil
	case command[0] == "dpkg-query":
		return fmt.Sprintf(" %s %x\n %s %[2]x\n", haproxyFile, md5.Sum([]byte("default\n")), conntrackdFile), nil
	case command[0] == "stat":
		return h.access + "\n", nil
	case command[0] == "ss" || command[0] == "journalctl":
		return "output of " + command[0] + h.journal, nil
	case command[0] == "chown" || command[0] == "chmod":
		h.access = "trine 600"
	case strings.HasPrefix(line, "systemctl enable"):
		h.properties[last+" UnitFileState"] = "enabled"
	case command[0] == "systemctl":
		h.properties[last+" ActiveState"] = "active"
	default: // a validator
		_, err := os.Stat(last)
		return "", err
	}
	h.changes = append(h.changes, line)
	return "", nil
}

func (h *fakeHost) write(name, text string) {
	h.t.Helper()
	_ = os.MkdirAll(filepath.Dir(h.path(name)), 0o755) // the write reports a failure
	if err := atomicfile.Write(h.path(name), []byte(text), 0o644); err != nil {
		h.t.Fatal(err)
	}
}

func (h *fakeHost) remove(name string) {
	h.t.Helper()
	if err := os.RemoveAll(h.path(name)); err != nil {
		h.t.Fatal(err)
	}
}

// files returns the contents of all files by their paths.
func (h *fakeHost) files() map[string]string {
	h.t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(h.root, func(path string, entry fs.DirEntry, err error) error {
		if name := strings.TrimPrefix(path, h.root); err == nil && !entry.IsDir() {
			all[name], err = h.read(name)
		}
		return err
	})
	if err != nil {
		h.t.Fatal(err)
	}
	return all
}

// try runs the command, and returns its output.
func (h *fakeHost) try(nodes, address string) (string, error) {
	var out strings.Builder
	h.changes = nil
	err := run(h.host, options{nodes: strings.Split(nodes, ","), address: address, yes: true}, &out)
	return out.String(), err
}

func (h *fakeHost) setUp(nodes, address string) string {
	h.t.Helper()
	out, err := h.try(nodes, address)
	if err != nil {
		h.t.Fatal(err)
	}
	return out
}

// join makes the machine a member of a cluster.
func (h *fakeHost) join(nodes, address string) {
	h.t.Helper()
	h.setUp(nodes, address)
	h.write(dataDir+"/voters", "")
}

func (h *fakeHost) expectChanges(want ...string) {
	h.t.Helper()
	if !slices.Equal(h.changes, want) {
		h.t.Errorf("got the commands %q, want %q", h.changes, want)
	}
}

func expectTexts(t *testing.T, text string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(text, w) {
			t.Errorf("%q is missing from:\n%s", w, text)
		}
	}
}
