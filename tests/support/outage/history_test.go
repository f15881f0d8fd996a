package outage

import (
	"reflect"
	"testing"
	"time"
)

// at returns the time after so many tenths of a second.
func at(tenths int) time.Time { return time.UnixMilli(1e9 + int64(tenths)*100) }

// healthy returns 100 messages. Message n is sent, acknowledged and received at(n), unless skip returns true for the event.
func healthy(skip func(event string, number int) bool) *history {
	h := &history{}
	for number := 1; number <= 100; number++ {
		for _, event := range []string{"sent", "acked", "received"} {
			if !skip(event, number) {
				h.record(at(number), event, number, "")
			}
		}
	}
	return h
}

func TestInterruptionLastsUntilTheLastFailedSend(t *testing.T) {
	h := healthy(func(event string, number int) bool { return event != "sent" && (number == 21 || number == 70) })
	h.record(at(21), "failed", 21, "first")
	h.record(at(71), "failed", 70, "second")
	want := Interruption{Producer: 5100 * time.Millisecond, Consumer: 200 * time.Millisecond, ProducerWaiting: true,
		FailedSends: 2, LastFailure: "second"}
	if got := h.interruption(at(0), at(20), at(100)); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestInterruptionIncludesTheSlowestQueue(t *testing.T) {
	h := healthy(func(event string, number int) bool { return event == "received" && number == 30 })
	if got := h.interruption(at(0), at(20), at(100)); got.Consumer != 7*time.Second || !got.ConsumerWaiting {
		t.Errorf("with an undelivered message: got %+v, want a consumer that is still waiting after 7s", got)
	}
	h.record(at(70), "received", 30, "")
	if got := h.interruption(at(0), at(20), at(100)); got.Consumer != 4*time.Second || got.ConsumerWaiting {
		t.Errorf("with a late message: got %+v, want a consumer that waited for 4s", got)
	}
}

func TestInterruptionIncludesAProducerThatStopped(t *testing.T) {
	h := healthy(func(_ string, number int) bool { return number > 40 })
	want := Interruption{Producer: 6 * time.Second, Consumer: 6 * time.Second, ProducerWaiting: true, ConsumerWaiting: true}
	if got := h.interruption(at(0), at(20), at(100)); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if !h.flowing(at(41), time.Second) || h.flowing(at(100), time.Second) {
		t.Error("the flow must count as flowing only until it stopped")
	}
}

func TestDeliveryFindsEachViolation(t *testing.T) {
	h := healthy(func(event string, number int) bool {
		return event == "received" && (number == 5 || number == 20 || number == 90) || event == "acked" && number == 30
	})
	h.record(at(101), "received", 90, "")
	h.record(at(101), "received", 40, "")
	h.record(at(101), "received", -50, "")
	want := Delivery{Acked: 90, Duplicates: 1, Unanswered: []int{30}, Lost: []int{20}, Reordered: []int{96}, Unexpected: []int{-50}}
	if got := h.delivery(at(10)); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
