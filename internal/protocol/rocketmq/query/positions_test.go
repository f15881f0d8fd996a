package query_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func TestSearchByTimeReturnsTheRequestedBoundary(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 1)
	r := s.Dial(t)
	search := func(stamp int64, boundary string) int64 {
		response := r.Ask(wire.SearchOffset, Fields{"topic": "t", "queueId": 0, "timestamp": stamp, "boundaryType": boundary}, "")
		return response.Int("offset", -1)
	}
	first := int64(s.Broker.Now().Wall)
	Equal(t, "upper boundary of an empty queue", search(first, "UPPER"), int64(0))
	r.Fill("t", 1, 3)
	s.Sleep(time.Second)
	r.Fill("t", 1, 2)
	for _, c := range []struct{ stamp, lower, upper int64 }{{first - 1, 0, 0}, {first, 0, 2}, {first + 1, 3, 2}, {math.MaxInt64, 5, 4}} {
		Equal(t, fmt.Sprint("lower boundary at ", c.stamp), search(c.stamp, "LOWER"), c.lower)
		Equal(t, fmt.Sprint("upper boundary at ", c.stamp), search(c.stamp, "UPPER"), c.upper)
	}
}
