package topology

import (
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/pcre"
)

func TestOnlyAUserPolicyRaisesOnlyTheBuiltInMQTTLimit(t *testing.T) {
	const session, shared, builtIn = MQTTSessionPrefix + "aqos1", MQTTSharedPrefix + "g/t", MQTTQueueLength
	pattern, err := pcre.Compile(".")
	if err != nil {
		t.Fatal(err)
	}
	limit := func(n int64) []*Policy {
		if n == 0 {
			return nil
		}
		return []*Policy{{VHost: "/", pattern: pattern, ApplyTo: "queues", Definition: PolicyDefinition{MaxLength: &n}}}
	}
	for _, c := range []struct {
		queue                          string
		argument, user, operator, want int64
	}{
		{session, builtIn, 0, 0, builtIn},
		{session, builtIn, 5, 0, 5},
		{session, builtIn, 3 * builtIn, 0, 3 * builtIn},
		{shared, builtIn, 3 * builtIn, 0, 3 * builtIn},
		{session, builtIn, 3 * builtIn, 2 * builtIn, 2 * builtIn},
		{session, builtIn, 0, 2 * builtIn, builtIn},
		{session, 10, 3 * builtIn, 0, 10},
		{"orders", builtIn, 3 * builtIn, 0, builtIn},
	} {
		p := policies{list: limit(c.user), operators: limit(c.operator), version: core.OldestVersion}
		label := Label{Kind: Quorum, Arguments: wire.Table(nil).PutInt("x-max-length", c.argument)}
		got := p.effective("/", c.queue, label).Settings(label).LengthMax
		if got != c.want {
			t.Errorf("%+v: got the limit %d", c, got)
		}
	}
}

func TestBuiltInLimitOfAnExistingMQTTQueueHasNoEffect(t *testing.T) {
	p := policies{version: core.SafeDefaultsVersion}
	for _, c := range []struct {
		queue          string
		argument, want int64
	}{
		{MQTTSessionPrefix + "aqos1", MQTTQueueLength, 0},
		{MQTTSharedPrefix + "g/t", MQTTQueueLength, 0},
		{MQTTSessionPrefix + "aqos1", 10, 10},
		{"orders", MQTTQueueLength, MQTTQueueLength},
	} {
		label := Label{Kind: Quorum, Arguments: wire.Table(nil).PutInt("x-max-length", c.argument)}
		if got := p.effective("/", c.queue, label).Settings(label).LengthMax; got != c.want {
			t.Errorf("%+v: got the limit %d", c, got)
		}
	}
}
