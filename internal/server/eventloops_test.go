package server

import (
	"strings"
	"testing"
)

func TestEventLoopsFollowTheCoresUnlessSet(t *testing.T) {
	for _, want := range []struct {
		role              string
		set, cores, loops int
	}{
		{roleNode, 0, 1, 1}, {roleNode, 0, 3, 1}, {roleNode, 0, 4, 2}, {roleNode, 0, 16, 8}, {roleNode, 0, 192, 32},
		{roleNode, 3, 2, 3}, {roleNode, 1, 16, 1}, {roleWitness, 0, 16, 1},
	} {
		c := config{Roles: []string{want.role}, EventLoops: want.set}
		if got := c.eventLoops(want.cores); got != want.loops {
			t.Errorf("%+v: got %d loops", want, got)
		}
	}
}

func TestEventLoopsOutOfRangeAreRejected(t *testing.T) {
	for loops, valid := range map[int]bool{-1: false, 0: true, 64: true, 65: false} {
		c := preset()
		c.EventLoops = loops
		if err := c.check(); valid != (err == nil) || err != nil && !strings.Contains(err.Error(), "--event-loops") {
			t.Errorf("--event-loops %d: %v", loops, err)
		}
	}
}
