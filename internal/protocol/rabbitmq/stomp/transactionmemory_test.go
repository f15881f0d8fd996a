package stomp

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/util/memory"
)

func TestTransactionWaitsForMemoryBeforeItsFrameIsComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := socket.NewBudget(1 << 20)
		n := newNode(t, fronttest.New(), model.Options{Budget: budget})
		const begin, commit = "BEGIN|transaction:t", "COMMIT|transaction:t|receipt:done"
		large := "SEND|destination:/topic/t|transaction:t||" + strings.Repeat("x", 2<<20)
		first := n.connect().send(begin, large)
		n.connect().send(begin, large).want("").wait(5 * time.Minute).want("ERROR resource_error, EOF").wantDetail("timed out")

		frame := encode(large)
		second := n.connect().send(begin).feed(frame[:1<<20]).run()
		if !second.held || second.gathered != 0 {
			t.Fatalf("paused: %v, with a request of %d bytes; want true and 0", second.held, second.gathered)
		}
		first.send(commit).want("RECEIPT done")
		synctest.Wait()
		second.run()
		if second.held {
			t.Fatal("the connection is still paused")
		}
		second.feed(frame[1<<20:]).send(commit).want("RECEIPT done")
		if used := budget.Account().Used(memory.Transactions); used != 0 {
			t.Errorf("%d bytes are still reserved", used)
		}
	})
}
