//go:build full

package ldap

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"trine/internal/launch"
	"trine/internal/server/configimport"
	"trine/tests/support/nodes"
)

var update = flag.Bool("update", false, "rewrite "+differencesFile+" with Trine's outcomes")

// Each line of these files is a key, a colon and a value.
const (
	recordingFile   = "testdata/rabbitmq.txt"    // the generated combinations, and RabbitMQ's outcomes
	differencesFile = "testdata/differences.txt" // Trine's outcomes where they differ
)

func readOutcomes(t *testing.T, file string) map[string]string {
	all := map[string]string{}
	for line := range strings.Lines(string(nodes.Must(os.ReadFile(file))(t))) {
		key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		all[key] = value
	}
	return all
}

func writeOutcomes(t *testing.T, file string, all map[string]string) {
	var text []byte
	for _, key := range slices.Sorted(maps.Keys(all)) {
		text = fmt.Appendf(text, "%s: %s\n", key, all[key])
	}
	check(t, os.WriteFile(file, text, 0o600))
}

// descriptions returns the lines of the recording that describe a setup and its attempts.
func (s *setup) descriptions() map[string]string {
	all := map[string]string{fmt.Sprintf("s%02d", s.number): s.String()}
	for _, a := range s.attempts {
		all[a.id+" is"] = a.String()
	}
	return all
}

func TestGeneratedLoginsAgreeWithRabbitMQ(t *testing.T) {
	t.Parallel()
	c, recorded, pinned := newComparison(t), readOutcomes(t, recordingFile), readOutcomes(t, differencesFile)
	var mu sync.Mutex
	differing, explained := map[string]string{}, map[string]int{}
	slots := make(chan struct{}, 4)
	concurrently(len(c.setups), func(i int) {
		slots <- struct{}{}
		defer func() { <-slots }()
		t.Run(strconv.Itoa(i+1), func(t *testing.T) {
			s := c.setups[i]
			for key, description := range s.descriptions() {
				if recorded[key] != description {
					t.Fatalf("%s was recorded as %q, but is now %q; see doc.go", key, recorded[key], description)
				}
			}
			outcomes, settings := c.runOnTrine(t, s, func(id, outcome string) bool {
				return outcome == pinned[id] || outcome == recorded[id] && pinned[id] == ""
			})
			warnings := importWarnings(t, settings)
			mu.Lock()
			defer mu.Unlock()
			for _, a := range s.attempts {
				got, reasons := outcomes[a.id], explain(a)
				if got != recorded[a.id] {
					differing[a.id] = got
					for _, d := range reasons {
						if explained[d.name]++; !strings.Contains(warnings, d.warning) {
							t.Errorf("%s: the import does not warn %q:\n%s", a.id, d.warning, warnings)
						}
					}
				}
				if differing[a.id] != "" && len(reasons) == 0 || differing[a.id] != pinned[a.id] && !*update {
					t.Errorf("%s\n%s\n%s\nRabbitMQ:  %s\nTrine:     %s\npermitted: %s", a.id, s, a, recorded[a.id], got, pinned[a.id])
				}
			}
		})
	})
	t.Logf("%d of %d logins differ: %v", len(differing), setupCount*attemptsPerSetup, explained)
	for _, d := range differences {
		if explained[d.name] == 0 {
			t.Errorf("no login shows the difference %q", d.name)
		}
		if !strings.Contains(string(nodes.Must(os.ReadFile("../../../docs/security/"+d.page))(t)), d.sentence) {
			t.Errorf("%s lacks the sentence %q", d.page, d.sentence)
		}
	}
	if *update {
		writeOutcomes(t, differencesFile, differing)
	}
}

// runOnTrine returns the outcomes of a setup, and its settings. A local user waits only half a second for an earlier
// backend, so a stall of the machine can change an outcome. The setup is therefore repeated if one is not expected.
func (c *comparison) runOnTrine(t *testing.T, s *setup, expected func(id, outcome string) bool) (outcomes, settings map[string]string) {
	definitions := filepath.Join(t.TempDir(), "definitions.json")
	check(t, os.WriteFile(definitions, nodes.Must(json.Marshal(generatedDefinitions(s)))(t), 0o600))
	host := newHost()
	for tries := 1; ; tries++ {
		service := startAuthService(t, s)
		settings = c.settings(service)
		node := launch.Node{ID: 1, Host: host, Data: filepath.Join(t.TempDir(), "data"), Enable: []string{"mqtt", "mqtts"},
			Overrides: map[string]string{"kafka": "off", "nameserver": "off", "broker": "off"}}
		own := withGeneratedGroups(s, maps.Clone(settings))
		own["mqtt.ssl_cert_login"] = "true"
		cluster := launch.Cluster{node.Process(nodes.Must(nodes.Program())(t), "--config", writeConfig(t, own), "--definitions", definitions,
			"--amqps", host+":5671", "--tls-cert", c.certFile, "--tls-key", c.keyFile, "--tls-clients-ca", c.authority.File,
			"--login-from", "common_name", "--event-loops", "1")}
		t.Cleanup(func() { cluster.Kill() })
		check(t, cluster.Start())
		check(t, (&nodes.Process{Process: cluster[0]}).Await("imported definitions"))
		check(t, cluster.WaitReady(t.Context(), time.Minute))
		outcomes = c.run(host, service)
		cluster.Kill()
		unexpected := slices.ContainsFunc(s.attempts, func(a *attempt) bool { return !expected(a.id, outcomes[a.id]) })
		if !unexpected || *update || tries == 3 {
			return outcomes, settings
		}
		t.Log("repeating the setup because of an unexpected outcome")
	}
}

// withGeneratedGroups adds the equivalent of the queries in rabbitMQEnvironment.
func withGeneratedGroups(s *setup, settings map[string]string) map[string]string {
	if !s.uses("ldap") {
		return settings
	}
	nested := strconv.FormatBool(s.nested)
	all := map[string]string{"operators.dn": groupDN("generated-operators"), "operators.nested": nested, "operators.tags": "impersonator,management"}
	if slices.ContainsFunc(s.steps(), func(p backendPair) bool { return p.authz == "ldap" }) {
		maps.Copy(all, map[string]string{"operators.vhosts": "/", "operators.configure": ".*", "operators.write": ".*", "operators.read": ".*",
			"publishers.dn": groupDN("generated-publishers"), "publishers.nested": nested, "publishers.vhosts": "/", "publishers.write": ".*"})
	}
	for name, value := range all {
		settings["auth_ldap.groups."+name] = value
	}
	return settings
}

// importWarnings returns the warnings of trine config import for a RabbitMQ with the settings and certificate logins.
func importWarnings(t *testing.T, settings map[string]string) string {
	text := []byte("listeners.ssl.1 = 5671\nssl_options.verify = verify_peer\nssl_options.cacertfile = ca.pem\n" +
		"ssl_options.certfile = cert.pem\nssl_options.keyfile = key.pem\nauth_mechanisms.1 = PLAIN\nauth_mechanisms.2 = EXTERNAL\n")
	for name, value := range settings {
		text = fmt.Appendf(text, "%s = %s\n", name, value)
	}
	file := filepath.Join(t.TempDir(), "rabbitmq.conf")
	check(t, os.WriteFile(file, text, 0o600))
	return fmt.Sprint(nodes.Must(configimport.ReadFile(file, configimport.Options{}))(t).With(configimport.Warning))
}
