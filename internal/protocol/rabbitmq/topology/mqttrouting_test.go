package topology

import (
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/mqtttopic"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/topickey"
	"trine/internal/protocol/rabbitmq/wire"
)

// viewWithBinding returns a view in which one queue is bound to amq.topic.
func viewWithBinding(queue, key string, args wire.Table) *View {
	v := NewView()
	v.StreamChanged(stream(queue, 7), false)
	change := AddBinding(v.Exchange("/", "amq.topic"), v.Queue("/", queue), key, args)
	v.Documents([]core.Document{{Key: change.Key, Value: change.Value, Revision: 100}})
	return v
}

// routesTopic reports whether a message of an MQTT client reaches a queue.
func routesTopic(v *View, topic string) bool {
	key := topickey.AppendRouting(nil, topic, false)
	m := route.Message{Key: key[:min(len(key), wire.ShortMax)]}
	if topickey.NeedsHeader(topic, key) {
		m.Fields = &wire.Fields{Flags: wire.HasHeaders, Headers: wire.Table(nil).PutString(topickey.Header, topic)}
	}
	return len(v.Resolve("/", v.Exchange("/", "amq.topic"), &m).Queues) > 0
}

func TestSubscriptionQueuesOnlyTheTopicsOfItsFilter(t *testing.T) {
	long := strings.Repeat("level/", 50)
	topics := []string{"a/b", "a/b/c", "a/b.c", "a.b/c", "a/b%2Ec", "a/*", "$a/b", "spBv1.0/a", "spBv1/0/a", long + "a", long + "b"}
	for _, filter := range slices.Concat(topics, []string{"#", "+/+", "a/+", "a/+/+", "a/#", "$a/#"}) {
		key, _ := topickey.Binding(filter)
		options := wire.Table(nil).PutInt32("qos", 1)
		if topickey.Filter(key) != filter {
			options = options.PutString("filter", filter)
		}
		for queue, args := range map[string]wire.Table{
			MQTTSessionPrefix + "deviceqos1":     wire.Table(nil).PutTable(MQTTOptionsArgument, options),
			MQTTSharedPrefix + "group/" + filter: nil,
		} {
			v := viewWithBinding(queue, key, args)
			for _, topic := range topics {
				if got, want := routesTopic(v, topic), mqtttopic.Match(filter, topic); got != want {
					t.Errorf("queue %.30q, filter %.30q, topic %.30q: routed is %v, want %v", queue, filter, topic, got, want)
				}
			}
		}
	}
}

func TestSubscriptionQueuesEveryTopicOfAnAMQPMessage(t *testing.T) {
	m := route.Message{Key: []byte("spBv1.0.a"), More: [][]byte{[]byte("b~dot~c")}}
	for filter, want := range map[string]int{"spBv1.0/a": 1, "spBv1/0/a": 1, "b.c": 1, "b/c": 0} {
		key, _ := topickey.Binding(filter)
		v := viewWithBinding(MQTTSharedPrefix+"group/"+filter, key, nil)
		if got := len(v.Resolve("/", v.Exchange("/", "amq.topic"), &m).Queues); got != want {
			t.Errorf("filter %q: routed to %d queues, want %d", filter, got, want)
		}
	}
}

func TestAMQPWildcardDoesNotMatchADotWithinALevel(t *testing.T) {
	const imported = MQTTSessionPrefix + "importedqos1"
	for _, c := range []struct {
		queue, key string
		want       bool
	}{
		{"q", "a.*", false}, {"q", "a.*.*", true}, {"q", "*.b%2Ec", true}, {imported, "a.*", true}, {imported, "a.*.*", true},
	} {
		if got := routesTopic(viewWithBinding(c.queue, c.key, nil), "a/b.c"); got != c.want {
			t.Errorf("queue %q, key %q: routed is %v, want %v", c.queue, c.key, got, c.want)
		}
	}
}

func TestWildcardOfAFederationLinkMatchesADotWithinALevel(t *testing.T) {
	for kind, want := range map[string]bool{route.FederationUpstreamType: true, "fanout": false} {
		v := NewView()
		v.StreamChanged(stream("q", 7), false)
		v.Documents([]core.Document{document(t, ExchangeKey("/", "x"), ExchangeDoc{Type: kind}, 5),
			document(t, BindingKey("/", "amq.topic", false, "x", "a.*", nil),
				BindingDoc{Source: "amq.topic", Destination: "x", Key: "a.*", DestRevision: 5}, 6)})
		bind(t, v, "x", "q", 5, 7)
		if got := routesTopic(v, "a/b.c"); got != want {
			t.Errorf("exchange type %s: routed is %v, want %v", kind, got, want)
		}
	}
}
