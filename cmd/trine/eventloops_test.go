package main

import (
	"testing"
)

func TestNodeRunsTheConfiguredNumberOfEventLoops(t *testing.T) {
	t.Parallel()
	sixteenCores := []string{"env", "-u", "TRINE_EVENT_LOOPS", "GOMAXPROCS=16"}
	for _, c := range []struct {
		host, want string
		flags      []string
	}{
		{"127.0.231.1", "event_loops=8\n", nil},
		{"127.0.231.2", "event_loops=3\n", []string{"--event-loops", "3"}},
	} {
		p := startIn(t, sixteenCores, c.host, c.flags...)
		p.awaitLog(t, c.want, 1)
		p.awaitLog(t, " max_in_flight=", 1)
		p.awaitLog(t, " max_client_connections=", 1)
		p.serves(t)
	}
}
