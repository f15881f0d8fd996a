//go:build full

package federation

import (
	"cmp"
	"os"
	"os/exec"
	"testing"
)

// TestFederationWithRabbitMQ needs an installed RabbitMQ; RABBITMQ_VERSION selects another version than 4.2.
func TestFederationWithRabbitMQ(t *testing.T) {
	control := func(args ...string) {
		if out, err := exec.Command("../../../bench/peers/rabbitmq/rabbitmq", args...).CombinedOutput(); err != nil {
			t.Fatalf("rabbitmq %v: %v: %s", args, err, out)
		}
	}
	defer control("clean")
	control("start", "-v", cmp.Or(os.Getenv("RABBITMQ_VERSION"), "4.2"), "-p", "federation")
	rabbit := []string{"127.0.0.1"}
	t.Run("upstream", func(t *testing.T) { runScenarios(t, rabbit, large.Hosts) })
	t.Run("downstream", func(t *testing.T) { runScenarios(t, large.Hosts, rabbit) })
	t.Run("upstream of a killed node", func(t *testing.T) { failover(t, rabbit) })
	t.Run("downstream of a killed node", func(t *testing.T) { upstreamFailover(t, rabbit) })
}
