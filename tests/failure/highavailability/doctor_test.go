//go:build full

package highavailability

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"trine/internal/server/doctor"
	"trine/tests/support/nodes"
	"trine/tests/support/outage"
)

const (
	keepalivedFile = "/etc/keepalived/keepalived.conf"
	resetScript    = "/etc/keepalived/reset-connections"
	conntrackdFile = "/etc/conntrackd/conntrackd.conf"
	haproxyFile    = "/etc/haproxy/haproxy.cfg"
)

// runJSON parses the output of a command. It ignores the exit code, because doctor and status also use it to report their
// findings. A command that could not run prints no valid JSON, and so fails the test.
func runJSON(t *testing.T, site *outage.Site, machine int, command string, result any) {
	t.Helper()
	nodes.Check(t, json.Unmarshal([]byte(nodes.Must(site.Run(machine, command+" || true"))(t)), result))
}

// expectFindings waits until trine doctor, without flags, reports exactly one finding for each pattern. It ignores the
// findings about the test's own machine, and about the cluster's status, which lags behind.
func expectFindings(t *testing.T, site *outage.Site, machine int, patterns ...string) {
	t.Helper()
	poller := nodes.Poller{Timeout: time.Minute, Interval: 200 * time.Millisecond}
	poller.Await(t, fmt.Sprintf("the findings %q on machine %d", patterns, machine), func() error {
		var all []doctor.Finding
		runJSON(t, site, machine, "trine doctor --json", &all)
		var found []string
		for _, f := range all {
			if f.Level != doctor.OK && !slices.Contains([]string{"disk", "limits", "roles"}, f.About) {
				found = append(found, fmt.Sprintf("%s %s: %s -> %s", f.Level, f.About, f.What, f.Do))
			}
		}
		if !slices.EqualFunc(found, patterns, func(f, pattern string) bool { return regexp.MustCompile(pattern).MatchString(f) }) {
			return fmt.Errorf("doctor reports %q", found)
		}
		return nil
	})
}

func TestDoctorFindsMistakesInTheInstallation(t *testing.T) {
	site := newSite(t, func(config outage.Config) (*outage.Site, error) { return outage.StartTrine(config, true) })
	nodes.Check(t, site.StartBalancer(t.Context(), 1))
	const backup = 3 // it has the lowest priority
	owner := func(t *testing.T) int { return nodes.Must(site.AddressOwner(t.Context()))(t) }
	for machine := 1; machine <= outage.Machines; machine++ {
		expectFindings(t, site, machine)
	}
	restart := func(t *testing.T, machine int, service string) {
		site.StopService(machine, service)
		nodes.Check(t, site.Service(machine, service).Start())
	}
	// edit replaces text in a file until the end of a subtest, and restarts a service after both changes.
	edit := func(t *testing.T, machine int, service, name, pattern, replacement string) {
		path := site.Path(machine, name)
		original := nodes.Must(os.ReadFile(path))(t)
		write := func(text []byte) {
			nodes.Check(t, os.WriteFile(path, text, 0))
			restart(t, machine, service)
		}
		t.Cleanup(func() { write(original) })
		write(regexp.MustCompile(pattern).ReplaceAll(original, []byte(replacement)))
	}
	mistake := func(name string, test func(t *testing.T)) {
		t.Run(name, test)
		expectFindings(t, site, backup)
	}

	const stopped = `^problem keepalived: keepalived is not running`
	for _, c := range []struct {
		name, service, file, pattern, replacement string
		findings                                  []string
	}{
		{"missing interface", "keepalived", keepalivedFile, `interface eth0`, "interface ens9", []string{stopped, `interface ens9, which does not exist`}},
		{"other interface", "keepalived", keepalivedFile, `interface eth0`, "interface lo", []string{stopped, `interface lo, but the network of \S+ is on eth0`}},
		{"placeholder as priority", "keepalived", keepalivedFile, ` priority \d+`, " priority PRIORITY", []string{`priority "PRIORITY" is not a number`}},
		{"other floating address", "keepalived", keepalivedFile, `\.100/32`, ".101/32", []string{`moves the address "\S+\.101/32", but`}},
		{"other address in the HAProxy script", "keepalived", keepalivedFile, `(src \S+)\.100`, "$1.10", []string{`looks for HAProxy on \S+\.10 instead`}},
		{"other machine in the node script", "keepalived", keepalivedFile, `curl -fs .*/readyz`, "curl -fs http://10.77.0.9:15672/readyz",
			[]string{`probes 10.77.0.9:15672, which is not an HTTP listener of this node`}},
		{"other address in the reset script", "keepalived", resetScript, `\.100:`, ".10:", []string{`resets the connections of \S+\.10 instead`}},
		{"failed conntrackd", "conntrackd", conntrackdFile, `IPv4_interface \S+`, "IPv4_interface 10.77.0.9", []string{`conntrackd is not running`}},
		{"other address in conntrackd's filter", "conntrackd", conntrackdFile, `\.100\n`, ".10\n", []string{`filter does not accept \S+\.100`}},
		{"empty HAProxy file", "haproxy", haproxyFile, `(?s).+`, "", []string{`^problem haproxy: \S+ is empty`}},
		{"invalid HAProxy file", "haproxy", haproxyFile, `mode tcp`, "mode none", []string{`^problem haproxy: HAProxy does not listen`}},
		{"outdated HAProxy file", "haproxy", haproxyFile, `:9292 `, ":9293 ", []string{`^problem haproxy: .* lacks the advertised port 9292 `}},
	} {
		mistake(c.name, func(t *testing.T) {
			edit(t, backup, c.service, c.file, c.pattern, c.replacement)
			expectFindings(t, site, backup, c.findings...)
		})
	}
	mistake("stopped keepalived", func(t *testing.T) {
		site.StopService(backup, "keepalived")
		defer restart(t, backup, "keepalived")
		expectFindings(t, site, backup, stopped)
	})
	mistake("script without chmod", func(t *testing.T) {
		nodes.Check(t, os.Chmod(site.Path(backup, resetScript), 0o644))
		defer os.Chmod(site.Path(backup, resetScript), 0o755)
		expectFindings(t, site, backup, `reset-connections is not executable`)
	})
	mistake("no ct rule", func(t *testing.T) {
		rules := nodes.Must(site.Run(backup, "nft list ruleset && nft flush ruleset"))(t)
		expectFindings(t, site, backup, `the kernel does not track connections`)
		nodes.Must(site.Run(backup, "echo '"+rules+"' | nft -f -"))(t)
	})
	mistake("closed port of the load balancer", func(t *testing.T) {
		edit(t, owner(t), "haproxy", haproxyFile, `:9392 `, ":9393 ")
		expectFindings(t, site, backup, `^warning addresses: the load balancer \S+ answers on other ports, but not on port 9392 \(--kafka\) -> add the missing`)
	})
	mistake("blocked VRRP", func(t *testing.T) {
		owners := []int{backup, owner(t)}
		nodes.Must(site.Run(backup, `nft 'table ip firewall { chain input { type filter hook input priority 0; ip protocol 112 drop; }; }'`))(t)
		defer site.Run(backup, "nft delete table ip firewall")
		for _, machine := range owners {
			expectFindings(t, site, machine, `^problem keepalived: several machines probably have the floating address.* -> allow VRRP`)
		}
	})
	mistake("machine without these programs", func(t *testing.T) {
		for _, service := range []string{"keepalived", "haproxy", "conntrackd"} {
			site.StopService(backup, service)
			defer restart(t, backup, service)
			dir := site.Path(backup, "/etc/"+service)
			nodes.Check(t, os.Rename(dir, dir+".removed"))
			defer os.Rename(dir+".removed", dir)
		}
		expectFindings(t, site, backup)
	})
	mistake("variables of the unit", func(t *testing.T) {
		dir := site.Path(backup, "/etc/default")
		nodes.Check(t, os.Mkdir(dir, 0o755))
		defer os.RemoveAll(dir)
		nodes.Check(t, os.WriteFile(dir+"/trine", []byte("TRINE_KAFKA_REPLICAS=9\n"), 0o644))
		expectFindings(t, site, backup, `the node cannot start: invalid --kafka-replicas 9`)
	})
}
