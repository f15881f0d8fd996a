//go:build full

package mqttconformance

import (
	"os"
	"testing"
	"time"

	"trine/internal/launch"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

func TestTrinePassesTheScenarios(t *testing.T) {
	hosts := nodes.Hosts(0, 3)
	cluster := nodes.NewServers(t, hosts, func(n *launch.Node) []string {
		n.Enable = []string{"mqtt", "web-mqtt"}
		// By default, a denied request closes the connection, and the reason codes of acknowledgments would go untested.
		return []string{"--amqp-settings", "mqtt.disconnect_on_unauthorized=false"}
	})
	cluster.Start(t, time.Minute)
	for _, request := range [][3]string{
		{"PUT", "users/limited", `{"password": "limited", "tags": ""}`},
		{"PUT", "permissions/%2F/limited", `{"configure": ".*", "write": ".*", "read": ".*"}`},
		{"PUT", "topic-permissions/%2F/limited", `{"exchange": "amq.topic", "write": "^allowed\\.", "read": "^allowed\\."}`},
		{"PUT", "queues/%2F/full", `{"durable": true, "arguments": {"x-max-length": 0, "x-overflow": "reject-publish"}}`},
		{"POST", "bindings/%2F/e/amq.topic/q/full", `{"routing_key": "full.#"}`},
	} {
		nodes.Check(t, cluster.API(request[0], "guest:guest", request[1], request[2], nil))
	}
	for _, host := range hosts {
		nodes.Poller{Timeout: time.Minute, Interval: 20 * time.Millisecond}.Await(t, "the last change on "+host, func() error {
			return nodes.API(host, "GET", "guest:guest", "bindings/%2F/e/amq.topic/q/full/full.%2523", nil, nil)
		})
	}
	server{"trine", hosts}.runAll(t)
}
