package pop

import (
	"testing"
	"time"
)

func TestMessageReturnsAfterTheTimeSteppedBack(t *testing.T) {
	for _, order := range []string{"order=false", "order=true"} {
		c := newCluster(t, 1)
		c.send("a", "x")
		c.pop(order + " invisibleTime=20000").is("a0")
		c.StepClock(-time.Hour)
		c.pass(5000)
		c.pass(14_999)
		c.pop(order).is("none")
		c.pass(5001)
		c.pop(order).is("a0'")
	}
}
