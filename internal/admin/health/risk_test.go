package health

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front/interop/sharing"
)

func TestFurtherFailuresNameWhatStopsAndWhatIsLost(t *testing.T) {
	found := []*core.Stream{on("amqp/q/%2F/orders", core.Majority(3), true, 1, 2, 3), on("amqp/q/%2F/mails", core.Single(core.FlushEach), true, 2),
		on("amqp/q/hidden/x", core.Single(core.FlushEach), true, 2), on("kafka/clicks/0", core.InSync(3, 2, core.FlushLazy), false, 1, 2, 3),
		on("kafka/clicks/1", core.InSync(1, 1, core.FlushLazy), false, 3), on("kafka/__consumer_offsets/1", core.Single(core.FlushLazy), false, 3)}
	sees := func(_ sharing.Protocol, host, _ string) bool { return host != "hidden" }
	for _, c := range []struct {
		nodes  []string
		failed []core.NodeID
		want   string
	}{
		{[]string{"alive", "alive", "alive"}, []core.NodeID{2}, "stops [{amqp queue / mails down [2]  0}] loses [{amqp queue / mails  [] all 0}]"},
		{[]string{"alive", "alive", "alive"}, []core.NodeID{3},
			"stops [{kafka topic  clicks down [3]  1} {kafka topic  __consumer_offsets down [3]  1}] " +
				"loses [{kafka topic  clicks  [] all 1} {kafka topic  __consumer_offsets  [] all 1}]"},
		{[]string{"alive", "dead", "alive"}, []core.NodeID{3},
			"stops [{amqp queue / orders down [2 3]  0} {kafka topic  clicks down [2 3]  2}] loses [{kafka topic  clicks  [] all 1}]"},
	} {
		nodes := three(c.nodes...)
		r := riskOf(forecast.NewOutlook(nodes), c.failed, found, answering(nodes), sees)
		if got := fmt.Sprintf("stops %v loses %v", r.Stops, r.Loses); got != c.want || r.StopsCount != len(r.Stops) {
			t.Errorf("%v without %v:\n%s\nwant\n%s", c.nodes, c.failed, got, c.want)
		}
	}
	if _, err := named(three("alive"), "1,7"); core.KindOf(err) != core.Invalid {
		t.Errorf("node 7 is there: %v", err)
	}
}
