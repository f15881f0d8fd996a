package nodes

import (
	"encoding/json"
	"strings"
	"testing"

	"trine/internal/rocketclient"
)

// SetBroker changes the configuration of a node's own broker group, as mqadmin's updateBrokerConfig.
func (c *Cluster) SetBroker(t *testing.T, node int, lines ...string) {
	t.Helper()
	_, err := rocketclient.Call(t.Context(), c.Hosts[node-1]+":10911", rocketclient.UpdateBrokerConfig, nil, strings.Join(lines, "\n"))
	if err != nil {
		t.Fatal(err)
	}
}

// RocketTopic makes a topic with so many queues at each of the nodes' own broker groups.
func (c *Cluster) RocketTopic(t *testing.T, topic string, queues int, nodes ...int) {
	t.Helper()
	c.RocketTyped(t, topic, "", queues, nodes...)
}

// RocketTyped is RocketTopic for messages of one type; "": of none that is said.
func (c *Cluster) RocketTyped(t *testing.T, topic, kind string, queues int, nodes ...int) {
	t.Helper()
	for _, node := range nodes {
		fields := rocketclient.TopicFields(topic, queues)
		if kind != "" {
			fields["attributes"] = "+message.type=" + kind
		}
		if _, err := rocketclient.Call(t.Context(), c.Hosts[node-1]+":10911", rocketclient.CreateTopic, fields, ""); err != nil {
			t.Fatal(err)
		}
	}
}

// RocketGroup gives a consumer group settings, as mqadmin's updateSubGroup.
func (c *Cluster) RocketGroup(t *testing.T, settings map[string]any) {
	t.Helper()
	body, err := json.Marshal(settings)
	if err == nil {
		_, err = rocketclient.Call(t.Context(), c.Hosts[0]+":10911", rocketclient.UpdateGroup, nil, string(body))
	}
	if err != nil {
		t.Fatal(err)
	}
}
