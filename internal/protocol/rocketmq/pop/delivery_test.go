package pop

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rocketmq/wire"
)

func TestResponseDescribesItsMessagesAndQueuesTakeTurns(t *testing.T) {
	c := newCluster(t, 3)
	c.send("a", "xxx")
	c.send("b", "xxxx")
	c.pop("oneway")
	c.pop("maxMsgNums=4").is("a0 a1 a2 b0").has("popTime=%d invisibleTime=1000 reviveQid=0 restNum=3 orderCountInfo= "+
		"startOffsetInfo=0_0_0;0_1_0 msgOffsetInfo=0_0_0,1,2;0_1_0", c.Now().Wall)
	c.called("got", "a 3 303, b 1 101")
	c.equal("bytes read from each queue", c.reads["read"][0].BytesMax, 1<<20/3)
	c.send("a", "x")
	c.send("c", "x")
	c.pass(1)
	c.pop("maxMsgNums=0").is("b1").has("restNum=2")
	c.pop("queueId=0").is("a3")
	c.pass(1)
	c.calls = nil
	c.pop("").is("c0 b2 b3")
	c.pop("").is("none").has("popTime=%d invisibleTime=1000 reviveQid=0 restNum=0", c.Now().Wall)
	c.called("append", "2")
	c.pass(1000)
	c.pop("maxMsgNums=5").is("a0' a1' a2' a3' b0'")
	c.pop("").is("b1' b2' b3' c0'")
}

func TestPeekAndNotificationLeaveMessagesAvailable(t *testing.T) {
	c := newCluster(t, 1)
	notification := c.ask(wire.Notification, "pollTime=1000", "").is("pending")
	pop := c.wait("maxMsgNums=1")
	c.send("a", "xxxx")
	notification.is("ok").has("hasMsg=true pollingFull=false")
	pop.is("a0")
	c.ask(wire.PeekMessage, "maxMsgNums=2", "").is("a1 a2").has("restNum=1 startOffsetInfo=")
	c.ask(wire.PeekMessage, "maxMsgNums=0", "").is("a1")
	c.called("got", "a 1 101, a 2 202, a 1 101")
	c.ask(wire.Notification, "exp=y", "").is("ok").has("hasMsg=false pollingFull=false")
	c.pop("").is("a1 a2 a3")
	c.ask(wire.PeekMessage, "pollTime=1000", "").is("not found")

	c.trim(c.queue("a"), 1) // a new group sees the oldest message
	c.send("a", "y")
	c.ask(wire.PeekMessage, "consumerGroup=new maxMsgNums=1", "").is("a1")
	c.ask(wire.Notification, "consumerGroup=other exp=x maxMsgNums=0", "").has("hasMsg=true")
}

func TestResponseSizeIsLimitedButHasAtLeastOneMessage(t *testing.T) {
	c := newCluster(t, 2)
	c.sendSized("a", "xxx", 200)
	c.sendSized("b", "x", 200)
	for limit, want := range map[int]string{1: "a0", 300: "a0", 301: "a0 b0", 799: "a0 a1 b0", 800: "a0 a1 a2"} {
		c.s.o.Bytes = limit
		c.pop(fmt.Sprint("consumerGroup=", limit)).is(want)
	}
}

func TestUnacknowledgedMessagesReturnAfterTheirInvisibleTime(t *testing.T) {
	c := newCluster(t, 1)
	c.send("a", "xxxx")
	first := c.pop("").is("a0 a1 a2 a3")
	first.ack(1).is("ok")
	c.pass(999)
	c.pop("").is("none")
	c.pass(1)
	c.send("a", "x")
	c.pop("maxMsgNums=2").is("a0' a2'").has("restNum=1")
	first.ack(0).is("ok") // an outdated receipt has no effect
	c.pop("").is("a3'")
	c.recorded("a", 4, 0, 2, 3)

	c.pop("invisibleTime=-5").is("a4").has("invisibleTime=0")
	c.calls = nil
	c.pop("").is("none") // two deliveries of a message never have the same time
	c.called("append", "")
	c.pass(1)
	c.pop("").is("a4'")
}

func TestChangedInvisibleTimeGivesANewReceipt(t *testing.T) {
	c := newCluster(t, 2)
	c.send("a", "xx")
	c.send("b", "x")
	r, ordered, then := c.pop("queueId=0").is("a0 a1"), c.pop("queueId=1 order=true").is("b0"), c.Now().Wall
	c.pass(100)
	r.change(0, "invisibleTime=200").is("ok").has("popTime=%d invisibleTime=200 reviveQid=0", then+100)
	r.ack(0)
	r.change(1, "invisibleTime=200 suspend=true").is("ok")
	ordered.change(0, "invisibleTime=200").has("popTime=%d invisibleTime=300 reviveQid=999", then)
	c.pass(199)
	c.pop("").is("none")
	c.pass(1)
	again := c.pop("").is("a0' a1 b0'")
	c.ask(wire.ChangeInvisible, again.receipt(0)+fmt.Sprintf("extraInfo=0_%d_0_0_0_b1_0", then+400), "").
		has("popTime=%d invisibleTime=900", then+400) // the receipt is from a node whose clock is ahead
}

func TestFilterSkipsOtherMessagesOnce(t *testing.T) {
	c := newCluster(t, 1)
	c.send("a", "yy")
	c.pop("exp=x").is("none")
	c.pop("exp=x").is("none")
	c.pop("exp=y maxMsgNums=1").is("a0")
	c.readFrom("read", 0, 2, 0)
	r := c.wait("exp=x")
	c.sendSized("a", "y", 1<<20) // each read returns one such batch
	c.pause("watch")
	c.sendSized("a", "y", 1<<20)
	c.send("a", "xy")
	c.pause("")
	r.is("a4")
	c.readFrom("read", 1, 2, 3, 4)
	c.readFrom("watch", 2, 3)

	c.send("a", "y")
	c.pop("exp=x").is("none")
	c.seek(c.queue("a"), 4)
	c.settle()
	c.pop("exp=x").is("a4")
}

func TestNewGroupStartsAtItsOffsetOrWhereItsModeSays(t *testing.T) {
	for _, row := range []struct {
		fields, failing  string
		start, committed core.Offset
		want             string
	}{
		{"initMode=0", "", 1, -1, "a1"},
		{"initMode=1", "", 0, -1, "a0"}, // as with RocketMQ while the start is in memory
		{"initMode=1", "", 1, -1, "a3"},
		{"initMode=1", "", 1, 2, "a2"},
		{"initMode=1", "", 0, 0, "a0"},
		{"initMode=0", "Resume", 0, 2, "a2"},
		{"initMode=1", "FindStart", 1, -1, "a3"},
		{"initMode=1", "FindEnd", 1, -1, "a3"},
	} {
		t.Run(fmt.Sprint(row), func(t *testing.T) {
			c := newCluster(t, 2)
			c.send("a", "xxxx")
			c.trim(c.queue("a"), row.start)
			if c.failing = row.failing; row.committed >= 0 {
				c.committed["a"] = row.committed
			}
			r := c.wait("maxMsgNums=1 " + row.fields)
			if c.failing = ""; row.failing != "" {
				r.is("pending")
				c.pass(50)
			}
			r.is(row.want)
			c.calls = nil
			c.pop("")
			c.called("current", "")
		})
	}
}

func TestOrderedQueueHasOneDeliveryAtATime(t *testing.T) {
	c := newCluster(t, 1)
	c.send("a", "xxy")
	first := c.pop("order=true attemptId=1 exp=x").is("a0 a1").has("reviveQid=999 orderCountInfo=0_0_0")
	c.send("a", "xxx")
	c.pop("order=true").is("none").has("reviveQid=999")
	c.pass(1)
	c.pop("order=true attemptId=2").is("none")
	first.change(0, "suspend=true")
	r := c.pop("order=true attemptId=1 maxMsgNums=2").is("a0 a1")
	r.ack(1) // it returns with a0, which it must not overtake
	r.change(0, "invisibleTime=500")
	c.pass(499)
	c.pop("order=true").is("none")
	c.pass(1)
	c.pop("order=true maxMsgNums=1").is("a0").change(0, "invisibleTime=0")
	c.pass(1)
	r = c.pop("order=true maxMsgNums=3").is("a0' a1' a3").has("orderCountInfo=0_qo0%%0_1;0_qo0%%1_1;0_0_0")
	c.recorded("a", 4, 0, 1, 3)
	c.pass(1)
	c.pop("order=true").is("none") // without an ID, no request is a repetition

	c.readFrom("watch")
	next := c.wait("order=true maxMsgNums=1")
	r.ack(2)
	r.ack(0)
	next.is("pending")
	c.readFrom("watch")
	r.ack(1)
	next.is("a4")

	c.pause("timer") // the acknowledgment arrives while a request finds the queue blocked
	last := c.wait("order=true")
	next.ack(0)
	c.pause("")
	last.is("a5")
	again := c.wait("order=true")
	c.pass(1000)
	again.is("a5'").has("orderCountInfo=0_qo0%%5_1;0_0_1")
}

// An ordered acknowledgment leaves a marker if an earlier message is unacknowledged. That one may then be settled
// without regard to order, for example as a dead letter.
func TestAcknowledgedMessagesAtTheHeadOfAnOrderedQueueAreDropped(t *testing.T) {
	for _, order := range []string{"order=true", "order=false"} {
		c := newCluster(t, 1)
		c.send("a", "xxxxx")
		r := c.pop("order=true maxMsgNums=4")
		r.ack(1)
		c.ask(wire.AckMessage, strings.Replace(r.receipt(0), "_999_", "_0_", 1), "")
		c.pass(1000)
		c.pop(order + " maxMsgNums=2").is("a2' a3'")
		c.recorded("a", 4, 2, 3)
	}
	c := newCluster(t, 1)
	c.send("a", "xxx")
	r := c.pop("order=true maxMsgNums=2")
	r.ack(1)
	c.ask(wire.AckMessage, strings.Replace(r.receipt(0), "_999_", "_0_", 1), "")
	c.pop("order=true").is("a2")
}

func TestExhaustedMessagesMoveToTheDeadLetterTopic(t *testing.T) {
	c := newCluster(t, 1)
	c.retries = 1
	c.send("a", "xyz")
	c.pop("maxMsgNums=2")
	c.pass(1000)
	c.pop("").is("a0' a1'")
	c.pop("").is("a2")
	c.pass(1000)
	c.ask(wire.PeekMessage, "", "").is("a0'' a1'' a2'")
	c.failOn("append", Name)
	c.pop("").is("none")
	c.called("bury", "")

	c.Fail(nil)
	c.failing = "Bury"
	c.wait("attemptId=1").is("a2'").ack(0)
	c.called("bury", "a0'' x, a1'' y")
	c.equal("warnings", strings.Count(c.logged.String(), "failed to move message"), 2)
	c.failing = ""
	c.pass(29_999)
	c.pop("").is("none")
	c.recorded("a", 3, 0, 1)
	c.pass(1)
	c.pop("").is("none")
	c.called("bury", "a0''' x, a1''' y")
	c.recorded("a", 3)
}

func TestDeadLettersOfAnOrderedQueueKeepTheirOrder(t *testing.T) {
	c := newCluster(t, 1)
	c.retries = 0
	c.send("a", "wxyz")
	c.pop("order=true attemptId=1 maxMsgNums=3")
	c.pass(1000)
	r := c.pop("order=true attemptId=1 maxMsgNums=3").is("a0 a1 a2")
	r.ack(1)
	c.pass(1000)
	c.pause("bury")
	c.pop("order=true attemptId=2").is("none")
	c.called("bury", "a0' w")
	c.pass(1)
	c.pop("order=true attemptId=2").is("none")
	c.pause("")
	c.pop("order=true").is("none")
	c.called("bury", "a2' y")
	c.pop("order=true").is("a3")
}

func TestHigherPrioritiesComeFirstForTheGroupsShareOfRequests(t *testing.T) {
	c := newCluster(t, 2)
	c.send("a", "x")
	c.send("b", "x")
	c.pass(30)
	for i, row := range []struct {
		kind, fields string
		factor       int
		want         string
	}{{"PRIORITY", "", 31, "b0 a0"}, {"PRIORITY", "", 30, "a0 b0"}, {"PRIORITY", "order=true", 100, "a0 b0"}, {"NORMAL", "", 100, "a0 b0"}} {
		c.topic("t", row.kind, readable("b1", 2))
		c.priorityFactor = row.factor
		c.pop(fmt.Sprint("consumerGroup=", i, " ", row.fields)).is(row.want)
	}
	c.sendSized("b", "y", 1<<20) // the read ends before it
	c.pop("consumerGroup=normal").is("a0 b0")
	c.send("a", "x")
	c.pop("consumerGroup=normal exp=x queueId=0").is("a1")
	c.topic("t", "PRIORITY", readable("b1", 2))
	c.pop("").is("b0")
	c.send("b", "y")
	c.pop("exp=x").is("a0 a1")
}

func TestRequestForAllBrokersSkipsThoseThatCannotBeRead(t *testing.T) {
	c := newCluster(t, 1)
	c.topic("t", "", readable("b1", 1), readable("b2", 1))
	c.send("a", "x")
	c.send("A", "x")
	for unreadable, want := range map[string]string{"": "a0 A0", "b1": "A0", "b1+b2": "a0 A0"} {
		c.unreadable = unreadable
		c.pop("everywhere=true consumerGroup=g" + unreadable).is(want)
	}
	writeOnly := readable("b1", 1)
	writeOnly.Perm = wire.PermWrite
	c.topic("t", "", writeOnly, readable("b2", 1))
	c.pop("everywhere=true bname=b2 consumerGroup=new").is("A0")
}

func TestLargeReadsAreDecodedByTheConnection(t *testing.T) {
	c := newCluster(t, 1)
	c.sendSized("a", "xyyy", convert.InlineMax/4)
	c.pause("connection")
	r := c.pop("exp=z").is("pending")
	c.pause("")
	r.is("none")
	for i, stage := range []string{"read", "connection", "ledger"} { // at which the connection closes
		group, other := fmt.Sprint("maxMsgNums=1 consumerGroup=", i), c.connect(c.s)
		c.pause(stage)
		other.wait(group)
		r := c.wait(group)
		other.disconnect()
		c.pause("")
		r.is([]string{"a0", "a0", "a1"}[i])
	}
	c.send("a", "x")
	c.committed["a"] = 4
	c.pause("connection")
	c.pop("consumerGroup=small").is("a4")
}

func TestQueueWithTooManyUnacknowledgedMessagesDeliversNoNewOnes(t *testing.T) {
	c := newCluster(t, 1)
	c.send("a", "x")
	c.pop("")
	c.claim("a", heldMax-2)
	c.edit = func(_ string, _ *core.Read, a *core.ReadAnswer) { a.Committed = heldMax }
	c.pop("").is("none")
	c.readFrom("read", 0, heldMax-1)
	c.claim("a", 1)
	c.pop("").is("none")
	c.readFrom("read")
}
