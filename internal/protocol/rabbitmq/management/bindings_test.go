package management

import "testing"

// rabbitmqadmin depends on this to delete a binding idempotently.
func TestMissingQueueOrExchangeHasNoBindings(t *testing.T) {
	s := newStage(t)
	s.declareQuorum("other", 1)
	for _, path := range []string{"queues/%2F/q/bindings", "exchanges/%2F/x/bindings/source", "exchanges/%2F/x/bindings/destination"} {
		bindings := s.get(path).([]any)
		if len(bindings) != 0 {
			t.Errorf("%s: got %v, want no bindings", path, bindings)
		}
	}
	s.want(404, "GET", "queues/missing/q/bindings", nil)
}
