package haproxy

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"trine/internal/util/ctxtime"
)

// HAProxy runs one check of a server at a time. If a machine fails while it is answering a check, that check waits for
// "timeout check", which must be long enough for a busy node. So another backend only connects to the machines, and
// the follower applies its failures to the other checks. HAProxy itself cannot combine two checks.

const (
	reachableBackend = "reachable"
	machinesInterval = 200 * time.Millisecond
)

// machines marks a node as down as soon as its machine stops accepting connections.
type machines struct {
	master master
	log    *slog.Logger

	last serverStates // of reachableBackend
}

// watch runs until ctx ends.
func (m *machines) watch(ctx context.Context) {
	for ctxtime.Sleep(ctx, machinesInterval) == nil {
		_ = m.update() // errors are normal while HAProxy reloads, and its own checks remain in effect
	}
}

// update acts only on a change, so that it never overrules the checks of a node that has just returned.
func (m *machines) update() error {
	const currentWorker = "@1"
	states, err := m.master.serverStates(currentWorker, reachableBackend)
	if err != nil {
		return err
	}
	for server, up := range states {
		if up || !m.last[server] {
			continue
		}
		node := strings.TrimPrefix(server, reachableBackend+"/")
		var commands []string
		for _, c := range checks { // HAProxy skips the backends that it does not have
			commands = append(commands, fmt.Sprintf("%s set server %s/%s health down", currentWorker, c.name, node))
		}
		if _, err := m.master.ask(strings.Join(commands, "; ")); err != nil {
			return err
		}
		m.log.Info("node accepts no connections; marked it as down", "server", node)
	}
	m.last = states // only now, so that a change is not lost if a request fails
	return nil
}
