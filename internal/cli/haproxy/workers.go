package haproxy

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"trine/internal/util/ctxtime"
)

// After a reload, the previous worker keeps its connections, but no longer checks the nodes. Its clients would wait for
// a dead machine until their own timeouts expire. So the follower applies the current worker's results to it.

const (
	oldWorkersInterval = 100 * time.Millisecond
	idleInterval       = 500 * time.Millisecond // without old workers
	commandsPerLine    = 100                    // a line must fit into HAProxy's buffer of 16 KiB

	// settleTime is how long a new worker's results are ignored. It marks a node as down after one failed check instead
	// of two, and it makes its first checks while the reload keeps the machine busy. It corrects that within this time.
	settleTime = 5 * time.Second
)

// serverStates has an entry for each "backend/server" of a worker, which is false if the server is down.
type serverStates map[string]bool

// usable reports whether a connection to a server may stay open.
func (s serverStates) usable(backend, server string) bool {
	if up, known := s[backend+"/"+server]; known {
		return up
	}
	// The listener is gone from the configuration. If the node is too, it was removed from the cluster.
	return s[ready.name+"/"+strings.TrimSuffix(server, "-"+live.name)]
}

// serverStates returns the states in one backend, or in all if only is empty. worker is "@!PID" or "@1".
func (m master) serverStates(worker, only string) (serverStates, error) {
	response, err := m.ask(worker + " show servers state " + only)
	if err != nil {
		return nil, err
	}
	const backend, server, state, stopped = 1, 3, 5, "0"
	states := serverStates{}
	for line := range strings.Lines(response) {
		if fields := strings.Fields(line); len(fields) > 10 && fields[0] != "#" {
			states[fields[backend]+"/"+fields[server]] = fields[state] != stopped
		}
	}
	// With incomplete states, healthy nodes would count as removed.
	if len(states) == 0 || !strings.HasSuffix(response, "\n\n") {
		return nil, fmt.Errorf("unexpected response %.200q from worker %s", response, worker)
	}
	return states, nil
}

var sessionLine = regexp.MustCompile(`(?m)^(0x[0-9a-f]+): .* be=(\S+) srv=(node\S+) `)

// closeSessions closes a worker's connections to the servers that are down, and returns their number.
func (m master) closeSessions(worker string, states serverStates) (int, error) {
	response, err := m.ask("@!" + worker + " show sess")
	if err != nil {
		return 0, err
	}
	var commands []string
	for _, session := range sessionLine.FindAllStringSubmatch(response, -1) {
		if !states.usable(session[2], session[3]) {
			commands = append(commands, "@!"+worker+" shutdown session "+session[1])
		}
	}
	for batch := range slices.Chunk(commands, commandsPerLine) {
		if _, err := m.ask(strings.Join(batch, "; ")); err != nil {
			return 0, err
		}
	}
	return len(commands), nil
}

// oldWorkers applies the current worker's results to the workers from before a reload.
type oldWorkers struct {
	master master
	log    *slog.Logger

	current string                  // the process ID of the current worker
	since   time.Time               // when that worker was first seen
	applied map[string]serverStates // by old worker
}

// watch runs until ctx ends.
func (o *oldWorkers) watch(ctx context.Context) {
	for {
		pause := oldWorkersInterval
		// Errors are normal while HAProxy reloads or a worker exits. The next round tries again.
		p, err := o.master.processes()
		if err == nil && len(p.old) == 0 {
			pause = idleInterval
		}
		if err == nil {
			o.update(p, time.Now())
		}
		if ctxtime.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// update applies the current worker's states to each old worker that has received other ones.
func (o *oldWorkers) update(p processes, now time.Time) {
	if p.current != o.current {
		o.current, o.since, o.applied = p.current, now, map[string]serverStates{}
	}
	if len(p.old) == 0 || p.current == "" || now.Sub(o.since) < settleTime {
		return
	}
	states, err := o.master.serverStates("@!"+p.current, "")
	if err != nil {
		return
	}
	for _, worker := range p.old {
		if maps.Equal(o.applied[worker], states) {
			continue
		}
		closed, err := o.master.closeSessions(worker, states)
		if err != nil {
			continue
		}
		o.applied[worker] = states
		if closed > 0 {
			o.log.Info("closed connections of an old HAProxy worker to a node that is down", "worker", worker, "connections", closed)
		}
	}
}
