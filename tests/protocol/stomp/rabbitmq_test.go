//go:build full

package stomp

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"trine/tests/support/nodes"
)

const rabbitMQSettings = `
stomp.listeners.ssl.v4 = 127.0.0.1:61614
stomp.ssl_cert_login = true
ssl_cert_login_from = common_name
ssl_options.cacertfile = %[1]s/ca.pem
ssl_options.certfile = %[1]s/cert.pem
ssl_options.keyfile = %[1]s/key.pem
ssl_options.verify = verify_peer
ssl_options.fail_if_no_peer_cert = false
web_stomp.ssl.port = 15673
web_stomp.ssl.certfile = %[1]s/cert.pem
web_stomp.ssl.keyfile = %[1]s/key.pem
auth_backends.1 = internal
auth_backends.2 = oauth2
auth_oauth2.resource_server_id = trine
auth_oauth2.jwks_uri = %[2]s/jwks
auth_oauth2.https.peer_verification = verify_none
collect_statistics_interval = 500
`

// TestScenariosPassOnRabbitMQ shows that the transcripts and the clients expect what RabbitMQ does.
func TestScenariosPassOnRabbitMQ(t *testing.T) {
	b, state := newBroker(t, "rabbitmq", "127.0.0.1"), t.TempDir()
	visible := filepath.Join(state, "rabbitmq", "run") // RabbitMQ runs in a chroot
	nodes.Check(t, os.MkdirAll(visible, 0o750))
	for name, file := range map[string]string{"ca.pem": b.authority.File, "cert.pem": b.certFile, "key.pem": b.keyFile} {
		nodes.Check(t, os.Link(file, filepath.Join(visible, name)))
	}
	peers := cmp.Or(os.Getenv("PEERS_DIR"), "/tmp/trine-peers")
	nodes.Check(t, os.Symlink(filepath.Join(peers, "rabbitmq", "sid"), filepath.Join(state, "rabbitmq", "sid")))
	key := nodes.Must(os.ReadFile(strings.TrimPrefix(b.issuer.Settings.SigningKeys[0], "test=")))(t)
	keys := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"keys": [{"kid": "test", %s]}`, key[1:])
	}))
	defer keys.Close()
	settings := filepath.Join(state, "extra.conf")
	nodes.Check(t, os.WriteFile(settings, fmt.Appendf(nil, rabbitMQSettings, visible, keys.URL), 0o600))

	run := func(args ...string) {
		script := exec.Command("../../../bench/peers/rabbitmq/rabbitmq", args...)
		script.Env = append(os.Environ(), "PEERS_DIR="+state, "RABBITMQ_EXTRA_CONF="+settings)
		if output, err := script.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, output)
		}
	}
	defer run("clean")
	run("start", "-v", "4.3", "-p", "stomp,web_stomp,auth_backend_oauth2")
	t.Run("transcripts", func(t *testing.T) { runTranscripts(t, b) })
	t.Run("clients", func(t *testing.T) { runClients(t, b) })
}
