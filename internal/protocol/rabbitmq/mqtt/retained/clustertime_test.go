package retained

import (
	"testing"

	"trine/internal/core"
)

func TestExpiryIgnoresSteps(t *testing.T) {
	for _, step := range []core.Stamp{-600_000, 600_000} {
		s := newStore(t, Limits{100, 100})
		stored := s.ask(put("a", "x", s.Now.Wall+5000))
		s.Now = s.Now.Stepped(step)
		s.Die()
		s.Pass(4 * core.Second)
		s.expect("a", stored...)
		s.Pass(2 * core.Second)
		s.expect("a")
	}
}
