package health

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
)

func TestLossesAreEventsAndRecentOnesAWarning(t *testing.T) {
	many := core.LossIncident{At: 2000, Cause: core.LossOnlyReplica, Streams: 500,
		Examples: []core.LossExample{{Stream: "kafka/__consumer_offsets/0", Streams: 50}}}
	for i := range lossNamesShown {
		many.Examples = append(many.Examples, core.LossExample{Stream: fmt.Sprintf("kafka/t%d/0", i), Streams: 2})
	}
	corrupt := core.LossIncident{At: 1000, Cause: core.LossCorruption, Streams: 1, Examples: []core.LossExample{{Stream: "amqp/q/shop/carts", Streams: 1}}}
	history := core.LossHistory{Incidents: []core.LossIncident{corrupt, many, {Cause: core.LossTruncation}}}
	broker := fronttest.New()
	t.Cleanup(broker.Close)
	_, err := front.Await(t.Context(), func(done func(core.Revision, error)) {
		broker.Cluster().Put([]core.Change{{Key: core.LossHistoryKey, Value: history.Encode()}}, done)
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := LossEvents(broker, -1); len(got) != 2 || got[0].Times != 500 || got[0].Certain || got[1].Cause != "corruption" {
		t.Errorf("got %+v, want the two announced incidents, the newest first", got)
	}
	for now, want := range map[core.Stamp]string{
		2000:                 `queue "carts" in vhost "shop" lost acknowledged messages: the only replica is corrupt; there was 1 other incident`,
		1000 + lossWarningMs: `topic "t9" and 480 more queues and partitions may have lost acknowledged messages`,
	} {
		if got := recentLoss(broker, now); !strings.Contains(got, want) {
			t.Errorf("at %d: got %v, want %q", now, got, want)
		}
	}
	if got := recentLoss(broker, 2000+lossWarningMs); got != "" {
		t.Errorf("old losses cause the warning %q", got)
	}
}
