package links

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

// EventKind is the kind of the events about links.
const EventKind = "link"

const (
	observeInterval = 2 * time.Second
	// A link has recovered when it has worked for recoveryTime. Until then, a failure is not reported again, and a
	// different one at most once in that time.
	recoveryTime = 10 * time.Second
)

// worker is a link that runs on this node.
type worker struct {
	m      *Manager
	link   Link
	claim  core.Change
	runner Runner
	ctx    context.Context // ends when the link must stop on this node
	cancel context.CancelFunc
	done   chan struct{}

	mu         sync.Mutex
	phase      string
	failure    string // that was last reported
	reportedAt time.Time
	failedAt   time.Time
}

func (w *worker) run() {
	w.m.record(w.link, "link started", fmt.Sprintf("runs on node %d", w.m.o.Core.Self().Node))
	for delay := reconcileInterval; ctxtime.Sleep(w.ctx, delay) == nil; delay = observeInterval {
		w.observe()
	}
	w.runner.Stop()
}

func (w *worker) status(ctx context.Context) (Status, error) {
	s, err := w.runner.Status(ctx)
	return complete(s, w.link, w.m.o.Core.Self().Node), err
}

// observe reports changes of the link's phase and error.
func (w *worker) observe() {
	w.mu.Lock()
	defer w.mu.Unlock()
	ctx, cancel := context.WithTimeout(w.ctx, statusTimeout)
	defer cancel()
	s, err := w.status(ctx)
	if err != nil || s.Phase == PhaseUnknown {
		return
	}
	if w.phase != "" && w.phase != s.Phase {
		w.m.record(w.link, "link phase changed", fmt.Sprintf("changed from %s to %s", w.phase, s.Phase),
			"from", w.phase, "to", s.Phase)
	}
	w.phase = s.Phase
	if s.Error == "" {
		if w.failure != "" && uptime.Since(w.failedAt) >= recoveryTime {
			w.failure = ""
			w.m.record(w.link, "link recovered", "has recovered")
		}
		return
	}
	w.failedAt = uptime.Now()
	if s.Error != w.failure && uptime.Since(w.reportedAt) >= recoveryTime {
		w.failure, w.reportedAt = s.Error, w.failedAt
		w.m.recordAt(slog.LevelWarn, w.link, "link is failing", "is failing: "+s.Error, "err", s.Error)
	}
}

// serve runs a call, which is canceled if the link stops on this node.
func (w *worker) serve(ctx context.Context, c call) ([]byte, error) {
	if w.ctx.Err() != nil {
		return nil, errNotHere
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if c.Op == opDelete { // which stops the link itself
		changes, err := w.runner.Delete(ctx, c.Force)
		if err != nil {
			return nil, err
		}
		return nil, w.m.Remove(ctx, w.link, append([]core.Change{w.claim}, changes...)...)
	}
	defer context.AfterFunc(w.ctx, cancel)()
	response, err := w.dispatch(ctx, c)
	switch {
	case err == nil || w.ctx.Err() == nil:
		return response, err
	case c.Op == opStatus:
		return nil, errNotHere
	}
	return nil, interruption("link %q stopped on node %d during the request", c.Link, w.m.o.Core.Self().Node)
}

func (w *worker) dispatch(ctx context.Context, c call) ([]byte, error) {
	switch server, isServer := w.runner.(Server); {
	case c.Op == opStatus:
		s, err := w.status(ctx)
		return marshal(s), err
	case c.Op == opSend && isServer:
		return server.Serve(ctx, c.body)
	case c.Op == opCommand:
		by, err := c.By.decode()
		if err != nil {
			return nil, err
		}
		result, err := w.runner.Command(ctx, c.Verb, c.body, by)
		w.observe()
		if err != nil {
			return nil, err
		}
		w.m.o.Log.Info("link command completed", "link", c.Link, "command", c.Verb, "user", by.User)
		return json.Marshal(result)
	}
	return nil, Errorf(core.Invalid, "link %q does not support the operation %q", c.Link, c.Op)
}

// record logs message, and adds an event whose text is the link's name followed by text.
func (m *Manager) record(link Link, message, text string, attrs ...any) {
	m.recordAt(slog.LevelInfo, link, message, text, attrs...)
}

func (m *Manager) recordAt(level slog.Level, link Link, message, text string, attrs ...any) {
	m.o.Log.Log(context.Background(), level, message, append([]any{"link", link.Name, "kind", link.Kind}, attrs...)...)
	m.o.Events.Add(events.Event{Kind: EventKind, Node: m.o.Core.Self().Node, Text: fmt.Sprintf("link %q %s", link.Name, text)})
}
