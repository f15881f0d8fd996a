//go:build full

package highavailability

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/launch/netns"
	"trine/internal/server/certtest"
	"trine/internal/server/doctor"
	"trine/tests/support/nodes"
)

const (
	floatingName = "mq.example.test"
	namedSetup   = "trine setup --nodes 10.0.0.1,10.0.0.2,10.0.0.3 --address " + floatingName
	opsPassword  = "the password of ops"
)

// One cluster without clients gets a DNS name, TLS and nightly backups, and its operator makes a mistake at each step.
func TestOperatorIsToldAboutMistakes(t *testing.T) {
	c := newSubnet(t, nodes.Must(nodes.Program())(t), false)
	nodes.Check(t, c.Prepare(t.Context(), 1, 2, 3, 4))
	for _, machine := range c.Running() {
		c.run(machine, fmt.Sprintf("echo %s %s >>/etc/hosts", c.Floating(), floatingName))
	}
	c.expectRefusal(1, strings.Replace(namedSetup, floatingName, c.IP(netns.Caller), 1), "is in use")
	c.run(1, "test ! -e "+keepalivedFile)

	c.run(1, c.Localize(namedSetup))
	found := slices.DeleteFunc(c.findings(1), func(f doctor.Finding) bool { return strings.Contains(f.What, "is unreachable at") })
	if len(found) != 1 || !strings.Contains(found[0].What, "is waiting for its peers") || found[0].Level != doctor.Warning {
		t.Errorf("doctor reports %+v, want only warnings about the missing peers", found)
	}
	c.expectRefusal(2, strings.Replace(namedSetup, "10.0.0.1,10.0.0.2", "10.0.0.2,10.0.0.1", 1), "in the same order")
	c.run(2, c.Localize(namedSetup))
	c.run(3, c.Localize(namedSetup))
	c.run(1, "trine status --wait 60s; echo '"+opsPassword+"' | trine user create ops --tags administrator --grant /")
	c.Env = []string{"TRINE_USER=ops:" + opsPassword}
	c.run(1, "trine queue create orders; trine topic create clicks")
	c.checkBackupService("--http "+c.IP(1), 1)

	authority := certtest.NewAuthority(t, "machines")
	c.switchToTLSOnly(authority)
	c.checkBackupService("--http https://"+floatingName+":15671 --ca /etc/trine/ca.pem", 2)
	c.run(2, "systemctl stop trine; mv /etc/trine/trine.toml .")
	c.expectRefusal(2, namedSetup, "has a TLS listener")
	c.run(2, "mv trine.toml /etc/trine; "+c.Localize(namedSetup))
	nodes.Check(t, c.AwaitHealthy(2))
	c.purgeAndReinstall(2)

	nodes.Must(c.PowerOff(3))(t)
	c.installCertificate(4, authority)
	c.copyNodeFile(4, 3)
	c.run(4, c.Localize("sed -i 's/3=10.0.0.3/3=10.0.0.4/' /etc/trine/trine.toml"))
	c.expectRefusal(4, strings.Replace(namedSetup, "10.0.0.3", "10.0.0.4", 1), "with an unused ID")
}

// expectRefusal runs a command with the guide's addresses, which has to fail with the given text.
func (c *cluster) expectRefusal(machine int, command, text string) {
	c.t.Helper()
	if out, err := c.Run(machine, c.Localize(command)); err == nil || !strings.Contains(err.Error(), text) {
		c.t.Fatalf("%s on machine %d: got the error %v, want %q\n%s", command, machine, err, text, out)
	}
}

// findings returns the warnings and problems of trine doctor, except for those about the test's machine and its short-lived
// certificates.
func (c *cluster) findings(machine int) (found []doctor.Finding) {
	c.t.Helper()
	nodes.Check(c.t, json.Unmarshal([]byte(c.run(machine, "trine doctor --json || true")), &found))
	return slices.DeleteFunc(found, func(f doctor.Finding) bool {
		return f.Level == doctor.OK || slices.Contains([]string{"disk", "limits", "certificates"}, f.About)
	})
}

// checkBackupService runs the timer's service on machine 1, which has no login except for its context.
func (c *cluster) checkBackupService(address string, wantFiles int) {
	c.run(1, "unset TRINE_USER; export TRINE_CONTEXTS_FILE=/etc/trine/backup-context.toml; echo '"+opsPassword+
		"' | trine context create backup "+address+" --user ops --use --replace; chown trine $TRINE_CONTEXTS_FILE")
	began := time.Now().Unix()
	c.run(1, "systemctl enable --now trine-backup.timer; systemctl start trine-backup.service || { journalctl -u trine-backup; exit 1; }")
	if files := strings.Fields(c.run(1, "ls /var/backups/trine")); len(files) != wantFiles {
		c.t.Errorf("got the backups %q, want %d", files, wantFiles)
	}
	c.run(1, "trine backup verify /var/backups/trine/")
	var status struct {
		LastBackup int64 `json:"last_backup"`
	}
	nodes.Check(c.t, json.Unmarshal([]byte(c.run(1, "trine status --json || true")), &status))
	if status.LastBackup/1000 < began {
		c.t.Errorf("the status has the last backup at %d ms, want at least %d s", status.LastBackup, began)
	}
}

// switchToTLSOnly turns the plaintext listeners off. Commands on the machines get neither an address nor a CA.
func (c *cluster) switchToTLSOnly(authority *certtest.Authority) {
	for machine := 1; machine <= 3; machine++ {
		c.installCertificate(machine, authority)
		c.follow(machine, enableTLS, disablePlaintext)
		c.run(machine, "chmod 600 /etc/trine/node.key")
		c.expectRefusal(machine, checkConfig, "the user trine")
		c.run(machine, "chown trine /etc/trine/node.key")
		c.follow(machine, checkConfig, "systemctl restart trine", "trine status --wait 10m")
	}
	// HAProxy gets the TLS ports only if it follows a cluster that advertises a name. That of node 3 comes last.
	nodes.Poller{Timeout: 30 * time.Second, Interval: time.Second}.Await(c.t, "HAProxy's TLS ports", func() error {
		_, err := c.Run(1, "ss -Hltn src "+c.Floating()+":9393 | grep -q .; trine check --ca /etc/trine/ca.pem --http https://"+floatingName+":15671")
		return err
	})
	if found := c.findings(1); len(found) > 0 {
		c.t.Errorf("doctor reports %+v", found)
	}
}

// purgeAndReinstall purges the package on the owner of the floating address, and makes that machine a member again.
func (c *cluster) purgeAndReinstall(machine int) {
	for _, verb := range []string{"stop", "start"} { // machine 4 is not set up
		c.run(1, "systemctl "+verb+" keepalived")
		c.run(3, "systemctl "+verb+" keepalived")
		if owner := c.addressOwner(); owner != machine {
			c.t.Fatalf("machine %d has the address, want machine %d", owner, machine)
		}
	}
	c.run(machine, "apt purge -y trine")
	c.run(machine, "for unit in haproxy keepalived conntrackd; do if systemctl is-active $unit || systemctl is-enabled $unit; then exit 1; fi; done")
	if owner := c.addressOwner(); owner == machine {
		c.t.Error("the machine has kept the floating address")
	}
	c.run(machine, "apt install -y ./trine_VERSION_amd64.deb")
	c.expectRefusal(machine, strings.Replace(namedSetup, "10.0.0.1,10.0.0.2", "10.0.0.2,10.0.0.1", 1), "has the data of node 2")
	c.expectRefusal(machine, namedSetup, "has a TLS listener")
	c.copyNodeFile(machine, machine)
	c.run(machine, c.Localize(namedSetup))
	nodes.Check(c.t, c.AwaitHealthy(machine))
	c.run(machine, "for unit in haproxy keepalived conntrackd trine-haproxy; do systemctl is-active $unit; done")
}
