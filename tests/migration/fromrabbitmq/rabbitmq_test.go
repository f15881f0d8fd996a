//go:build full

package fromrabbitmq

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// shell runs a command line in which $0 is the script that manages RabbitMQ.
func shell(t *testing.T, line string) {
	t.Helper()
	script, err := filepath.Abs("../../../bench/peers/rabbitmq/rabbitmq")
	check(t, err)
	out, err := exec.Command("sh", "-c", line, script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", line, err, out)
	}
}

func TestMigrationFromRabbitMQ(t *testing.T) {
	const source = "127.0.0.1"
	t.Setenv("PEERS_DIR", t.TempDir())
	cert, key := certificate(t, source)
	settings := filepath.Join(t.TempDir(), "tls.conf")
	check(t, os.WriteFile(settings, fmt.Appendf(nil, `listeners.ssl.v4 = %[1]s:5671
ssl_options.certfile = %[2]s
ssl_options.keyfile = %[3]s
ssl_options.verify = verify_none
ssl_options.fail_if_no_peer_cert = false
management.ssl.ip = %[1]s
management.ssl.port = 15671
management.ssl.certfile = %[2]s
management.ssl.keyfile = %[3]s
`, source, cert, key), 0o600))
	t.Setenv("RABBITMQ_EXTRA_CONF", settings)
	t.Cleanup(func() { shell(t, `"$0" clean`) })
	shell(t, `"$0" start -v 4.2 -p shovel`)

	testFeatures(t, source, 1000)
	t.Run("unsupported definitions", func(t *testing.T) {
		from, to := newSites(t, source, "127.0.82.1", "unsupported")
		from.put("policies/VHOST/backreference", object{"pattern": `^(.)\1`, "definition": object{"max-length": 1}})
		from.declare("orders", nil)
		to.link(from)
		t.Log(to.await(`policy "backreference" was not imported`, "Name:queue orders State:idle").Warnings)
	})
	t.Run("procedure under load", func(t *testing.T) {
		testProcedure(t, source, 3000, func(commands []string, dir string) {
			for _, line := range commands {
				shell(t, "cd "+dir+" && "+strings.Replace(line, "rabbitmqctl", `"$0" ctl 1`, 1))
			}
		})
	})
	t.Run("source restarts and has no statistics", func(t *testing.T) {
		from, to := newSites(t, source, "127.0.82.1", "restart")
		from.declare("orders", object{"x-queue-type": "quorum"})
		to.link(from)
		deliveries, _ := to.consume("orders", 10, false)
		to.await("State:consuming")
		shell(t, `"$0" kill 1`)
		to.await("Connected:false", "connection refused")
		check(t, contains(to.api("DELETE", "trine/v1/links/VHOST", nil, nil), "failed to check whether messages remain"))
		shell(t, `echo management_agent.disable_metrics_collector = true >>`+settings+` && "$0" start`)
		from.publish("", "orders", numbered(10)...)
		expectNumbered(t, deliveries, 0, 10)
		to.await("Connected:true", "statistics are disabled")
		check(t, contains(to.refresh(), "statistics are disabled"))
		_, err := to.command("cutover", object{"force": true})
		check(t, err)
	})
}
