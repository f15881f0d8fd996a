package topology

import (
	"testing"

	"trine/internal/core"
)

func TestOnlyMQTTsExchangeRoutesByTheOtherKeysOfATopic(t *testing.T) {
	v := NewView()
	v.StreamChanged(stream("q", 7), false)
	const key = "spBv1%2E0.#"
	v.Documents([]core.Document{document(t, ExchangeKey("/", "devices"), ExchangeDoc{Type: "topic"}, 5)})
	for source, revision := range map[string]core.Revision{"amq.topic": 0, "devices": 5} {
		v.Documents([]core.Document{document(t, BindingKey("/", source, true, "q", key, nil),
			BindingDoc{Source: source, Destination: "q", ToQueue: true, Key: key, SourceRevision: revision, Stream: 7}, 100)})
	}
	for _, c := range [][2]string{{"amq.topic", "devices"}, {"devices", "amq.topic"}} {
		mqtt, other := c[0], c[1]
		v.SetMQTTExchange(mqtt)
		if got := [2]int{queues(v, mqtt, "spBv1.0.a"), queues(v, other, "spBv1.0.a")}; got != [2]int{1, 0} {
			t.Errorf("%s and %s route to %v queues, want [1 0]", mqtt, other, got)
		}
		if got := [2]int{len(v.BindingRules("/", mqtt)), len(v.BindingRules("/", other))}; got != [2]int{3, 1} {
			t.Errorf("%s and %s have %v rules for an upstream, want [3 1]", mqtt, other, got)
		}
	}
}
