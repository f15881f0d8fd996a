package declare

import (
	"strings"
	"testing"

	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

func TestArgumentsOfEarlierReleasesStayValid(t *testing.T) {
	m := &wire.QueueDeclare{Queue: "q", Durable: true,
		Arguments: wire.Table(nil).PutString("x-delayed-retry-type", "often").PutInt("x-consumer-disconnected-timeout", -1)}
	for _, kind := range []string{topology.Classic, topology.Stream, topology.Quorum} {
		if err := Queue(m, kind, Subject{}); (err != nil) != (kind == topology.Quorum) {
			t.Errorf("new %s queue: %v", kind, err)
		}
		q := new(topology.Queue)
		q.Kind, q.Durable = kind, true
		if got := Repeats(q, m, kind); got != (kind != topology.Quorum) {
			t.Errorf("%s queue without the arguments: Repeats = %v", kind, got)
		}
		if q.Arguments = m.Arguments; !Repeats(q, m, kind) {
			t.Errorf("the identical declaration of a %s queue is refused", kind)
		}
	}
	if err := Consumer(wire.Table(nil).PutInt("x-consumer-timeout", 0), topology.Classic, Subject{}); err != nil {
		t.Error(err)
	}
}

func TestPlainTextHasNoErlangTerms(t *testing.T) {
	for _, r := range append(rules[:len(rules):len(rules)], consumerRules...) {
		none := wire.Table(nil)
		for _, args := range []wire.Table{none.PutString("v", "7d"), none.PutInt("v", -1), none.PutInt("v", 0), none.PutInt("v", 1<<30)} {
			v, _ := args.Get("v")
			text := PlainText(invalidArg(r.name, Subject{}, r.check(v)).(*wire.Error).Text)
			if strings.ContainsAny(text, "{<_") || strings.Contains(text, "longstr") || strings.Contains(text, "signedint") {
				t.Errorf("%s=%s: %s", r.name, v, text)
			}
		}
	}
}
