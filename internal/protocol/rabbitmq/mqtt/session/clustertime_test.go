package session

import (
	"testing"
	"time"
)

func TestForwardStepEndsNoSession(t *testing.T) {
	play(t, offline(10, 4), []step{{clockStep(time.Hour), ""}, {Request{Op: Connect, Owner: second}, "[s -w], OK"}})
}

func TestWillAndExpiryRestartAfterABackwardStep(t *testing.T) {
	play(t, offline(10, 4), []step{
		{clockStep(-time.Hour), ""}, {4 * time.Second, "[s]"},
		{4 * time.Second, "[-w o1], publish 1"}, {succeeded, "[-o1]"}, {6 * time.Second, "discard"},
	})
}
