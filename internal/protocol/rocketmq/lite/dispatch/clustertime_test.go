package dispatch

import (
	"testing"
)

func TestInvisibilityAndTimeToLiveIgnoreSteps(t *testing.T) {
	for _, restart := range []bool{false, true} {
		d := newDriver(t, Rules{Wildcard: true})
		d.parent.TTL = 5000
		d.send("x/0", "a")
		d.now = d.now.Stepped(3_600_000)
		d.expect("ann", take(1), "a0")
		d.now = d.now.Stepped(-3_600_000)
		if restart {
			d.restart()
		}
		d.expect("ann", take(1), "")
		d.pass(499)
		d.expect("ann", take(1), "")
		d.pass(1)
		d.expect("ann", take(1), "a0'")
		d.pass(1000)
		d.now = d.now.Stepped(60_000)
		d.pass(1000)
		d.topics(1)
		d.pass(5000)
		d.topics(0)
	}
}
