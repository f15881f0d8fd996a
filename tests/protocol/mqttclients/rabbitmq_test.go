//go:build full

package mqttclients

import (
	"cmp"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"trine/tests/security/oauth/provider"
	"trine/tests/support/nodes"
)

const rabbitMQSettings = `
mqtt.listeners.ssl.v4 = 127.0.0.1:8883
ssl_options.cacertfile = DIR/ca.pem
ssl_options.certfile = DIR/cert.pem
ssl_options.keyfile = DIR/key.pem
ssl_options.verify = VERIFY
ssl_options.fail_if_no_peer_cert = false
collect_statistics_interval = 500
`

// webSettings need RabbitMQ 4.3.
const webSettings = `
web_mqtt.ssl.ip = 127.0.0.1
web_mqtt.ssl.port = 15676
web_mqtt.ssl.cacertfile = DIR/ca.pem
web_mqtt.ssl.certfile = DIR/cert.pem
web_mqtt.ssl.keyfile = DIR/key.pem
web_mqtt.ssl.verify = VERIFY
web_mqtt.ssl.fail_if_no_peer_cert = false
`

// startRabbitMQ starts one node. Verify is RabbitMQ's setting for client certificates.
func startRabbitMQ(t *testing.T, verify string, settings ...string) *broker {
	return startRabbitMQVersion(t, "4.3", "mqtt,web_mqtt,auth_backend_oauth2", verify, append(settings, webSettings)...)
}

func startRabbitMQVersion(t *testing.T, version, plugins, verify string, settings ...string) *broker {
	// RabbitMQ 4.3 runs in a chroot, in which only the directory "run" is visible.
	state := t.TempDir()
	run := filepath.Join(state, "rabbitmq", "run")
	check(t, os.MkdirAll(run, 0o750))
	installations := filepath.Join(cmp.Or(os.Getenv("PEERS_DIR"), "/tmp/trine-peers"), "rabbitmq")
	for _, name := range []string{"sid", "conda-4.2"} {
		check(t, os.Symlink(filepath.Join(installations, name), filepath.Join(state, "rabbitmq", name)))
	}

	b := newBroker(t, "127.0.0.1")
	b.rabbitMQ = true
	for name, source := range map[string]string{"ca.pem": b.authority.File, "cert.pem": b.certFile, "key.pem": b.keyFile} {
		check(t, os.WriteFile(filepath.Join(run, name), nodes.Must(os.ReadFile(source))(t), 0o600))
	}
	configuration := filepath.Join(state, "extra.conf")
	text := strings.NewReplacer("DIR", run, "VERIFY", verify).Replace(rabbitMQSettings + strings.Join(settings, "\n") + "\n")
	check(t, os.WriteFile(configuration, []byte(text), 0o600))

	rabbitmq := func(args ...string) {
		cmd := exec.Command("../../../bench/peers/rabbitmq/rabbitmq", args...)
		cmd.Env = append(os.Environ(), "PEERS_DIR="+state, "RABBITMQ_EXTRA_CONF="+configuration)
		if output, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("rabbitmq %v: %v: %s", args, err, output)
		}
	}
	t.Cleanup(func() { rabbitmq("clean") })
	rabbitmq("start", "-v", version, "-p", plugins)
	return b
}

func TestScenariosPassOnRabbitMQ(t *testing.T) {
	identities := provider.Start(t)
	keys := httptest.NewTLSServer(identities) // RabbitMQ fetches keys only over HTTPS.
	t.Cleanup(keys.Close)
	b := startRabbitMQ(t, "verify_none", "auth_backends.1 = internal", "auth_backends.2 = oauth2",
		"auth_oauth2.resource_server_id = "+provider.Audience, fmt.Sprintf("auth_oauth2.jwks_uri = %s/jwks", keys.URL),
		"auth_oauth2.https.peer_verification = verify_none")
	b.run(t, append(compatibilityScenarios, tokenScenarios(identities), paho5Scenarios, paho3Scenarios)...)
	b.run(t, otherClients)
}

func TestSettingsTakeEffectOnRabbitMQ(t *testing.T) {
	startRabbitMQ(t, "verify_peer", append(customSettings, "mqtt.durable_queue_type=quorum")...).runSettingsScenarios(t)
}
