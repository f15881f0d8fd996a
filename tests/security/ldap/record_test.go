//go:build full

package ldap

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"trine/tests/support/nodes"
)

const recordedSettings = `
listeners.ssl.v4 = 127.0.0.1:5671
mqtt.listeners.ssl.v4 = 127.0.0.1:8883
mqtt.ssl_cert_login = true
ssl_cert_login_from = common_name
ssl_options.verify = verify_peer
ssl_options.cacertfile = %s
ssl_options.certfile = %s
ssl_options.keyfile = %s
auth_mechanisms.1 = PLAIN
auth_mechanisms.2 = AMQPLAIN
auth_mechanisms.3 = ANONYMOUS
auth_mechanisms.4 = EXTERNAL
`

// applyEnvironments makes RabbitMQ apply the settings in a file whenever it appears, and then delete it. That is much
// cheaper than a restart, or than a call of rabbitmqctl for each setup.
const applyEnvironments = `spawn(fun Loop() ->
  case file:consult(%[1]q) of
    {ok, Terms} ->
      [application:set_env(App, Key, Value) || {App, Key, Value} <- Terms],
      rabbit_auth_backend_cache:clear_cache(),
      file:delete(%[1]q);
    {error, enoent} -> timer:sleep(100)
  end,
  Loop()
end), ok.`

func TestRecordRabbitMQsOutcomes(t *testing.T) {
	c, state := newComparison(t), t.TempDir()
	settings, environment := filepath.Join(state, "extra.conf"), filepath.Join(state, "environment")
	check(t, os.WriteFile(settings, fmt.Appendf(nil, recordedSettings, c.authority.File, c.certFile, c.keyFile), 0o600))
	installation := filepath.Join(cmp.Or(os.Getenv("PEERS_DIR"), "/tmp/trine-peers"), "rabbitmq", "conda-4.2")
	run := func(args ...string) {
		script := exec.Command("../../../bench/peers/rabbitmq/rabbitmq", args...)
		script.Env = append(os.Environ(), "PEERS_DIR="+state, "RABBITMQ_EXTRA_CONF="+settings,
			"RABBITMQ_CONDA_PREFIX="+cmp.Or(os.Getenv("RABBITMQ_CONDA_PREFIX"), installation))
		if output, err := script.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, output)
		}
	}
	defer run("clean")
	run("start", "-v", "4.2", "-p", "mqtt,auth_backend_http,auth_backend_ldap,auth_backend_cache,auth_mechanism_ssl")
	run("ctl", "1", "eval", fmt.Sprintf(applyEnvironments, environment))
	check(t, nodes.API("127.0.0.1", "POST", administrator, "definitions", generatedDefinitions(c.setups...), nil))
	recording := map[string]string{}
	for _, s := range c.setups {
		service := startAuthService(t, s)
		check(t, os.WriteFile(environment+".new", []byte(c.rabbitMQEnvironment(service)), 0o600))
		check(t, os.Rename(environment+".new", environment))
		eventually(t, func() error {
			if _, err := os.Stat(environment); err == nil {
				return errors.New("RabbitMQ has not applied the settings")
			}
			return nil
		})
		maps.Copy(recording, s.descriptions())
		maps.Copy(recording, c.run("127.0.0.1", service))
	}
	writeOutcomes(t, recordingFile, recording)
}

// rabbitMQEnvironment returns a setup as Erlang terms of the form {Application, Key, Value}.
func (c *comparison) rabbitMQEnvironment(service *authService) string {
	var b strings.Builder
	set := func(application, key, format string, args ...any) {
		fmt.Fprintf(&b, "{%s, %s, %s}.\n", application, key, fmt.Sprintf(format, args...))
	}
	modules := func(p backendPair) string {
		if p.authn == p.authz {
			return "rabbit_auth_backend_" + p.authn
		}
		return fmt.Sprintf("{rabbit_auth_backend_%s, rabbit_auth_backend_%s}", p.authn, p.authz)
	}
	const cache, http, ldap = "rabbitmq_auth_backend_cache", "rabbitmq_auth_backend_http", "rabbitmq_auth_backend_ldap"
	s := service.setup
	var chain []string
	for _, p := range s.chain {
		chain = append(chain, modules(p))
	}
	set("rabbit", "auth_backends", "[%s]", strings.Join(chain, ", "))
	set(cache, "cached_backend", "%s", modules(s.cached))
	set(cache, "cache_ttl", "600000")
	set(http, "http_method", "%s", s.method)
	for _, path := range []string{"user", "vhost", "resource", "topic"} {
		set(http, path+"_path", "%q", service.url+"/"+path)
	}

	d := c.directorySettings(s)
	set(ldap, "servers", "[%q]", d["servers.1"])
	set(ldap, "port", "%s", d["port"])
	set(ldap, "user_dn_pattern", "%q", cmp.Or(d["user_dn_pattern"], "${username}"))
	for _, key := range []string{"user_bind_pattern", "dn_lookup_attribute", "dn_lookup_base", "group_lookup_base"} {
		if set(ldap, key, "none"); d[key] != "" {
			set(ldap, key, "%q", d[key])
		}
	}
	for _, key := range []string{"dn_lookup_bind", "other_bind"} {
		if set(ldap, key, "as_user"); d[key+".user_dn"] != "" {
			set(ldap, key, "{%q, %q}", d[key+".user_dn"], d[key+".password"])
		}
	}
	query := map[bool]string{false: "in_group", true: "in_group_nested"}[s.nested]
	operator, publisher := fmt.Sprintf("{%s, %q}", query, groupDN("generated-operators")), fmt.Sprintf("{%s, %q}", query, groupDN("generated-publishers"))
	set(ldap, "tag_queries", "[{impersonator, %[1]s}, {management, %[1]s}]", operator)
	set(ldap, "vhost_access_query", "{'or', [%s, %s]}", operator, publisher)
	set(ldap, "resource_access_query", `{'or', [%s, {'and', [%s, {equals, "${permission}", "write"}]}]}`, operator, publisher)
	return b.String()
}
