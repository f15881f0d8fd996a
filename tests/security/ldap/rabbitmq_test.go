//go:build full

package ldap

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// rabbitMQQueries are the equivalent of withGroups in RabbitMQ's query language.
const rabbitMQQueries = `
Admin = {in_group_nested, "cn=admins,` + groups + `"},
Developer = {in_group_nested, "cn=developers,` + groups + `"},
Reader = {in_group, "cn=readers,` + groups + `"},
Name = fun(Pattern) -> {match, {string, "${name}"}, {string, Pattern}} end,
[application:set_env(rabbitmq_auth_backend_ldap, K, V) || {K, V} <- [
  {tag_queries, [{administrator, Admin}, {management, Developer}, {monitoring, Reader}]},
  {vhost_access_query, {'or', [Admin, {'and', [{equals, "${vhost}", "/"}, {'or', [Developer, Reader]}]}]}},
  {resource_access_query, {'or', [Admin, {'and', [Developer, Name("^dev")]},
    {'and', [Reader, {equals, "${permission}", "read"}, Name("^shared$")]}]}}]].`

func TestRabbitMQMakesTheSameDecisions(t *testing.T) {
	d, state := startDirectory(t), t.TempDir()
	visible := filepath.Join(state, "rabbitmq", "run") // RabbitMQ runs in a chroot
	check(t, os.MkdirAll(visible, 0o750))
	peers := cmp.Or(os.Getenv("PEERS_DIR"), "/tmp/trine-peers")
	check(t, os.Symlink(filepath.Join(peers, "rabbitmq", "sid"), filepath.Join(state, "rabbitmq", "sid")))
	text := []byte("auth_ldap.log = true\n")
	common := d.searchSettings()
	common["auth_ldap.ssl_options.verify"] = "verify_none" // RabbitMQ refuses the test certificate
	common["auth_ldap.ssl_options.cacertfile"] = filepath.Join(visible, "ca.pem")
	check(t, os.Link(d.caFile, filepath.Join(visible, "ca.pem")))
	for name, value := range common {
		text = fmt.Appendf(text, "%s = %s\n", name, value)
	}
	settings := filepath.Join(state, "extra.conf")
	check(t, os.WriteFile(settings, text, 0o600))

	run := func(args ...string) {
		script := exec.Command("../../../bench/peers/rabbitmq/rabbitmq", args...)
		script.Env = append(os.Environ(), "PEERS_DIR="+state, "RABBITMQ_EXTRA_CONF="+settings)
		if output, err := script.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, output)
		}
	}
	defer run("clean")
	run("start", "-v", "4.3", "-p", "auth_backend_ldap,auth_backend_cache")
	run("ctl", "1", "eval", rabbitMQQueries)
	defer func() {
		if t.Failed() {
			run("stop") // flushes the log
			log, _ := exec.Command("grep", "-rhI", "-m", "30", "-A", "8", "LDAP CHECK", filepath.Join(visible, "node1")).Output()
			t.Logf("RabbitMQ's log:\n%s", log)
		}
	}()
	createLocalObjects(t, "127.0.0.1")
	testDecisions(t, "127.0.0.1")
}
