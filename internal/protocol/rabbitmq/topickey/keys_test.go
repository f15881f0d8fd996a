package topickey

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"trine/internal/protocol/rabbitmq/mqtttopic"
	"trine/internal/protocol/rabbitmq/route"
	amqp "trine/internal/protocol/rabbitmq/wire"
)

var long = strings.Repeat("x", 200)

func paths(levels ...string) *rapid.Generator[string] {
	return rapid.Custom(func(t *rapid.T) string {
		return strings.Join(rapid.SliceOfN(rapid.SampledFrom(levels), 1, 3).Draw(t, "levels"), "/")
	})
}

// publish returns the key and the headers with which a message of an MQTT client is stored and forwarded.
func publish(topic string, sparkplug bool) (key []byte, headers amqp.Table) {
	if key = AppendRouting(nil, topic, sparkplug); NeedsHeader(topic, key) {
		headers = headers.PutString(Header, topic)
	}
	return key[:min(len(key), amqp.ShortMax)], headers
}

func allAliases(key []byte, headers amqp.Table) [][]byte {
	var a Aliases
	a.Add(key, headers)
	return slices.Concat(a.Escaped, a.Routing)
}

func routes(binding string, key []byte, headers amqp.Table) bool {
	bindings := route.Bindings[int]{Kind: route.TopicKind}
	bindings.Add(binding, nil, 1)
	return len(bindings.Match(&route.Message{Key: key, More: allAliases(key, headers)}, &route.Scratch{}, nil)) > 0
}

func TestForwardedMessageKeepsItsTopicAndReachesEveryMatchingFilter(t *testing.T) {
	levels := []string{"a", "a.b", "*", "", "%2E", long, "spBv1.0", "spBv1/0", "spBv1___0", "a~dot~b"}
	topics, filters := paths(levels...).Filter(mqtttopic.ValidTopic), paths(append(levels, "+", "+", "#", "#")...).Filter(mqtttopic.ValidFilter)
	rapid.Check(t, func(t *rapid.T) {
		filter := filters.Draw(t, "filter")
		binding, _ := Binding(filter)
		for _, topic := range rapid.SliceOfN(topics, 30, 30).Draw(t, "topics") {
			key, headers := publish(topic, rapid.Bool().Draw(t, "sparkplug"))
			got, _, ok := FromHeader(key, headers)
			if !ok {
				got = Topic(key)
			}
			if got != topic {
				t.Fatalf("topic %q became %q", topic, got)
			}
			if len(binding) > amqp.ShortMax || mqtttopic.Match(filter, topic) && !routes(binding, key, headers) {
				t.Fatalf("the key %q of filter %q is too long, or does not match topic %q", binding, filter, topic)
			}
		}
	})
}

func TestAddressReachesItsTopicWithoutAHeader(t *testing.T) {
	for topic, want := range map[string]string{"a/b": "a.b", "spBv1.0/a": "spBv1.0.a", "a/b.c": "a.b~dot~c", "a/*": "a.*",
		"spBv1.0/a.b": "spBv1~dot~0.a~dot~b", "a%2Eb/a___b": "a%2Eb.a___b"} {
		key := Address(topic)
		binding, _ := Binding(topic)
		if got := Topic([]byte(key)); key != want || got != topic || !routes(binding, []byte(key), nil) {
			t.Errorf("topic %q has the key %q, want %q; its topic is %q, or it does not match %q", topic, key, want, got, binding)
		}
	}
}

func TestOnlyASparkplugNamespaceIsRenamed(t *testing.T) {
	for topic, want := range map[string]string{"spBv1.0/a.b": "spBv1___0.a.b", "spAv12.34/+/#": "spAv12___34.*.#",
		"spBv1.0": "spBv1.0", "spCv1.0/a": "spCv1.0.a", "spBv.0/a": "spBv.0.a", "spBv1./a": "spBv1..a", "spBv1.0x/a": "spBv1.0x.a",
		"a/spBv1.0/b": "a.spBv1.0.b", "spBv1": "spBv1", "spBv": "spBv"} {
		if got := Routing(topic, true); got != want {
			t.Errorf("topic %q has the key %q, want %q", topic, got, want)
		}
	}
}

func TestMessageIsRoutedByAllKeysOfItsTopic(t *testing.T) {
	for _, c := range []struct{ key, header, want string }{
		{"a.b", "", "[]"},
		{"a%2Eb.c___d", "", "[]"},
		{"a.b.c", "a/b.c", "[a.b%2Ec]"},
		{"a.b.c", "secret/b.c", "[]"},
		{"a.b~dot~c", "", "[a.b%2Ec a.b.c]"},
		{"spBv1.0.a", "", "[spBv1%2E0.a spBv1___0.a]"},
		{"spBv1___0.a", "", "[spBv1%2E0.a spBv1.0.a]"},
		{"spBv1.0.a", "spBv1/0/a", "[]"},
	} {
		if got := fmt.Sprintf("%s", allAliases([]byte(c.key), amqp.Table(nil).PutString(Header, c.header))); got != c.want {
			t.Errorf("key %q with the header %q has the aliases %s, want %s", c.key, c.header, got, c.want)
		}
	}
}

func TestImportedBindingMatchesLikeRabbitMQs(t *testing.T) {
	topics := []string{"fw/v1.2/a", "fw/v1/2/a", "fw/v1.2/a.b", "spBv1.0/a.b/c"}
	for _, c := range []struct {
		key, filter string
		matches     []string
	}{
		{"fw.v1.2.*", "fw/v1/2/+", topics[:2]},
		{"spBv1.0.a.b.#", "spBv1.0/a/b/#", topics[3:]},
		{"spBv1___0.a.b.#", "spBv1.0/a/b/#", topics[3:]},
		{"*.a.b.c", "+/a/b/c", topics[3:]},
	} {
		matches := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return !MatchImported(c.key, topic) })
		if filter := ImportedFilter(c.key); filter != c.filter || !slices.Equal(matches, c.matches) {
			t.Errorf("key %q has the filter %q and matches %q, want %q and %q", c.key, filter, matches, c.filter, c.matches)
		}
	}
}

func TestRabbitMQUpstreamGetsBothSpellingsOfSparkplug(t *testing.T) {
	for filter, want := range map[string]string{"spBv1.0/+/#": "[spBv1.0.*.# spBv1___0.*.#]", "a.b/#": "[]"} {
		key, _ := Binding(filter)
		if got := fmt.Sprint(UpstreamBindings(key)); got != want {
			t.Errorf("filter %q has the further keys %s, want %s", filter, got, want)
		}
	}
}

func TestRoutedTopicMatchesTheFiltersWhoseBindingsMatchTheKey(t *testing.T) {
	for _, key := range []string{"fw/v1.2/image", "fw.v1/2.image", "fw.v1.2.image", "fw/v1~dot~2/image"} {
		for _, filter := range []string{"fw/v1/2/image", "fw/v1.2/image", "fw/#", "#", "+/+", "+/+/+/+"} {
			binding, _ := Binding(filter)
			if got, want := mqtttopic.Match(filter, Routed([]byte(key))), routes(binding, []byte(key), nil); got && !want ||
				!got && want && mqtttopic.Match(filter, Topic([]byte(key))) {
				t.Errorf("key %q: the filter %q matches: %t, but its binding: %t", key, filter, got, want)
			}
		}
	}
}
