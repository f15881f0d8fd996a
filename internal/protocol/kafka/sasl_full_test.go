//go:build full

package kafka

import (
	"net/netip"
	"os/exec"
	"testing"

	"trine/internal/service/auth"
)

func TestKcatLogsIn(t *testing.T) {
	path, err := exec.LookPath("kcat")
	if err != nil {
		t.Fatal("kcat is not installed: tests/install installs it")
	}
	s := guardedServer(t, Config{}, auth.Options{Anonymous: []netip.Prefix{}})
	for _, m := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
		for password, works := range map[string]bool{"guest": true, "wrong": false} {
			out, err := exec.CommandContext(within(t), path, "-b", s.addr, "-L", "-m", "3",
				"-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanisms="+m,
				"-X", "sasl.username=guest", "-X", "sasl.password="+password).CombinedOutput()
			if (err == nil) != works {
				t.Errorf("%s with %q: %v\n%s", m, password, err, out)
			}
		}
	}
}
