//go:build full && rabbitmq

package fromrabbitmq

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestMigrationFromRabbitMQ(t *testing.T) {
	const source = "127.0.0.1"
	script, err := filepath.Abs("../../bench/peers/rabbitmq/rabbitmq")
	check(t, err)
	t.Setenv("PEERS_DIR", t.TempDir())
	shell := func(t *testing.T, line string) { // $0 is the script that manages RabbitMQ
		t.Helper()
		if out, err := exec.Command("sh", "-c", line, script).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", line, err, out)
		}
	}
	t.Cleanup(func() { shell(t, `"$0" clean`) })
	shell(t, `"$0" start -v 4.2 -p shovel`)

	testFeatures(t, source, 1000)
	t.Run("unsupported definitions", func(t *testing.T) {
		from, to := newSites(t, source, "127.0.82.1", "unsupported")
		from.put("policies/VHOST/lookahead", object{"pattern": "^(?!amq)", "definition": object{"max-length": 1}})
		from.declare("orders", nil)
		to.link(from)
		t.Log(to.await(`policy "lookahead" was not imported`, "Name:queue orders State:idle").Warnings)
	})
	t.Run("procedure under load", func(t *testing.T) {
		testProcedure(t, source, 3000, func(commands []string, dir string) {
			for _, line := range commands {
				shell(t, "cd "+dir+" && "+strings.Replace(line, "rabbitmqctl", `"$0" ctl 1`, 1))
			}
		})
	})
}
