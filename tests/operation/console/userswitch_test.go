//go:build full

package console

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
)

func TestNothingOfOneUserStaysForTheNext(t *testing.T) {
	c := sharedCluster(t)
	mustRequest(t, c, "POST", "trine/v1/topics", `{"name":"ours-topic","partitions":1}`)
	other := searchProducer(t, c, kgo.ClientID("theirs-client"), kgo.ConsumerGroup("theirs-group"), kgo.ConsumeTopics("ours-topic"))
	nodes.Check(t, other.ProduceSync(t.Context(), &kgo.Record{Topic: "ours-topic"}).FirstErr())
	nodes.Check(t, other.CommitRecords(t.Context(), other.PollRecords(t.Context(), 1).Records()...))
	runStories(t, c, "userswitch.mjs")
}
