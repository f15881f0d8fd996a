//go:build full

package console

import (
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
)

func TestMQTTSessionsAndRetainedMessagesAreShownAndDeleted(t *testing.T) {
	c := sharedCluster(t)
	// The client uses another node than the console.
	client := paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + c.Address(2, "mqtt")).SetClientID("<b>sensor").
		SetProtocolVersion(4).SetKeepAlive(0).SetCleanSession(false).SetAutoReconnect(false).SetConnectTimeout(time.Minute))
	awaitMQTT(t, client.Connect())
	defer client.Disconnect(0)
	awaitMQTT(t, client.Subscribe("console/commands/+", 1, nil))
	awaitMQTT(t, client.Publish("console/status", 1, true, "<i>online</i>"))
	awaitMQTT(t, client.Publish("console/binary", 1, true, []byte{0xff, 0}))
	runStories(t, c, "mqtt.mjs")
}
