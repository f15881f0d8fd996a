package rocketmq

import (
	"fmt"
	"math"
	"testing"
	"time"

	"trine/internal/protocol/rocketmq/wire"
)

func TestSearchByTimeReturnsTheRequestedBoundary(t *testing.T) {
	s := simulate(t, Options{})
	s.makeTopic(t, "t", 1)
	r := s.raw(t)
	search := func(stamp int64, boundary string) int64 {
		response := r.ask(wire.SearchOffset, fields{"topic": "t", "queueId": 0, "timestamp": stamp, "boundaryType": boundary}, "")
		return response.Int("offset", -1)
	}
	first := int64(s.broker.Now().Wall)
	equal(t, "upper boundary of an empty queue", search(first, "UPPER"), int64(0))
	r.fill("t", 1, 3)
	s.sleep(time.Second)
	r.fill("t", 1, 2)
	for _, c := range []struct{ stamp, lower, upper int64 }{{first - 1, 0, 0}, {first, 0, 2}, {first + 1, 3, 2}, {math.MaxInt64, 5, 4}} {
		equal(t, fmt.Sprint("lower boundary at ", c.stamp), search(c.stamp, "LOWER"), c.lower)
		equal(t, fmt.Sprint("upper boundary at ", c.stamp), search(c.stamp, "UPPER"), c.upper)
	}
}
