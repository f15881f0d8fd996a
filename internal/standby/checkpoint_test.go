package standby

import (
	"fmt"
	"testing"
)

func TestFullCheckpointCountsEveryStreamAsLeftOut(t *testing.T) {
	var c checkpoint
	for i := range listedStreamsMax {
		if name := fmt.Sprintf("%04d", i); c.leavesOut(name) || !c.leaveOut(name) || !c.leavesOut(name) || c.leaveOut(name) {
			t.Fatalf("%s was not added exactly once", name)
		}
	}
	if !c.leaveOut("one more") || c.leaveOut("another") || !c.leavesOut("any") || len(c.LeftOut) != listedStreamsMax {
		t.Errorf("the checkpoint lists %d streams, and incomplete = %v", len(c.LeftOut), c.LeftOutMore)
	}
}

func TestCheckpointKeepsTheBacklogUntilTheNextPoll(t *testing.T) {
	c := newStandby(t, "a")
	c.failures["fetch a"] = errTransient
	c.report(endAt("a", 3))
	c.worker.saveCheckpoint(func(error) {})
	c.run(0)
	c.restart()
	expectList(t, "before the first poll of the next worker", c.worker.snapshot().Behind, StreamLag{"a", 0, 3, errTransient.Error()})
	c.poll(listing("a"))
	expectList(t, "after it", c.worker.snapshot().Behind)
}

func TestMalformedCheckpointIsIgnored(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	c.write(checkpointKey, "{")
	expectEqual(t, "loaded", c.worker.load(checkpointKey, new(checkpoint)), false)
}
