//go:build full

package console

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestTopicsQueuesAndClientsAreManaged(t *testing.T) {
	c := sharedCluster(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Hosts[0]+":9092"), kgo.ClientID("topics-client"),
		kgo.ConnIdleTimeout(storiesTimeout))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for node := 1; node <= len(c.Hosts); node++ { // in addition to the connection to the seed broker
		if _, err := client.Broker(node).Request(t.Context(), kmsg.NewPtrMetadataRequest()); err != nil {
			t.Fatal(err)
		}
	}
	if err := channel(t, c).Qos(4321, 0, false); err != nil {
		t.Fatal(err)
	}
	runStories(t, c, "topics.mjs")
}
