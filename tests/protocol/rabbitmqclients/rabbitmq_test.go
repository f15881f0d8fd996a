//go:build full

package rabbitmqclients

import (
	"cmp"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"trine/tests/security/oauth/provider"
)

const rabbitMQSettings = `
listeners.ssl.v4 = 127.0.0.1:5671
stream.listeners.ssl.v4 = 127.0.0.1:5551
stream.advertised_tls_host = 127.0.0.1
ssl_options.certfile = %s
ssl_options.keyfile = %s
ssl_options.verify = verify_none
auth_backends.1 = internal
auth_backends.2 = oauth2
auth_oauth2.resource_server_id = %s
auth_oauth2.jwks_uri = %s/jwks
auth_oauth2.https.peer_verification = verify_none
deprecated_features.permit.amqp_address_v1 = true
handshake_timeout = 90000
ssl_handshake_timeout = 90000
collect_statistics_interval = 1000
`

// TestScenariosPassOnRabbitMQ shows that the scenarios expect what RabbitMQ does.
func TestScenariosPassOnRabbitMQ(t *testing.T) {
	// RabbitMQ 4.3 runs in a chroot, in which only the directory "run" is visible.
	state := t.TempDir()
	run := filepath.Join(state, "rabbitmq", "run")
	check(t, os.MkdirAll(run, 0o750))
	installation := filepath.Join(cmp.Or(os.Getenv("PEERS_DIR"), "/tmp/trine-peers"), "rabbitmq", "sid")
	check(t, os.Symlink(installation, filepath.Join(state, "rabbitmq", "sid")))

	// RabbitMQ tolerates no clock skew, and fetches keys only over HTTPS.
	b := newBroker(t, run, []string{"127.0.0.1"}, tokenLifetime+clockSkew, 0)
	keys := httptest.NewTLSServer(b.provider)
	t.Cleanup(keys.Close)
	settings := filepath.Join(state, "extra.conf")
	check(t, os.WriteFile(settings, fmt.Appendf(nil, rabbitMQSettings, b.certFile, b.keyFile, provider.Audience, keys.URL), 0o600))

	rabbitmq := func(args ...string) {
		cmd := exec.Command("../../../bench/peers/rabbitmq/rabbitmq", args...)
		cmd.Env = append(os.Environ(), "PEERS_DIR="+state, "RABBITMQ_EXTRA_CONF="+settings)
		if output, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("rabbitmq %v: %v: %s", args, err, output)
		}
	}
	t.Cleanup(func() { rabbitmq("clean") })
	rabbitmq("start", "-v", "4.3", "-p", "stream,auth_backend_oauth2")
	runClients(t, b, goClients, otherClients, protonClients)
}
