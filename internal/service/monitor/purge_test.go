package monitor

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
	"trine/internal/service/impact"
	"trine/internal/service/operation"
)

func TestPurgeDeletesNothingIfAPartitionIsUnavailableAndReportsPartialResults(t *testing.T) {
	s := newShop(t)
	gate, _ := authtest.Open(t, auth.Options{})
	admin := ViewerOf(gate, auth.Principal{User: "guest", Addr: netip.IPv6Loopback()})
	topic := &Object{Protocol: "kafka", Kind: "topic", Name: "clicks"}
	var parts []*core.Stream
	for _, name := range []string{"kafka/clicks/0", "kafka/clicks/1"} {
		parts = append(parts, s.define(name, nil))
		s.publish(parts[len(parts)-1], core.Record{Value: []byte("x")})
	}
	stored := func() (n core.Offset) {
		s.Broker.Fail(nil)
		for _, p := range parts {
			start, end, err := impact.Bounds(t.Context(), s.Broker.Log(), p)
			authtest.Equal(t, "error", err, nil)
			n += end - start.Offset
		}
		return n
	}
	purge := func(failing string) error {
		s.Broker.Fail(func(verb, name string) error {
			if strings.Contains(failing, verb) && name == parts[1].Name {
				return core.Fail(verb, core.NoLeader, "injected")
			}
			return nil
		})
		op, err := s.survey.PlanPurge(t.Context(), admin, topic)
		if err != nil {
			return err
		}
		return op.Apply(t.Context())
	}

	authtest.Error(t, "unavailable partition", purge("find trim"), "nothing was deleted")
	authtest.Equal(t, "messages after the refusal", stored(), 2)
	if partial, ok := errors.AsType[*operation.PartialError](purge("trim")); !ok || partial.Done[0].Messages != 1 {
		t.Errorf("got %v, want a partial error with one deleted message", partial)
	}
	authtest.Equal(t, "messages after the failure", stored(), 1)
	authtest.Equal(t, "error of the repetition", purge(""), nil)
	authtest.Equal(t, "messages after the repetition", stored(), 0)
}
