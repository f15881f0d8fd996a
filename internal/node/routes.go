package node

import (
	"errors"
	"strings"
	"sync"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
)

// handlers are functions of front ends, each for the streams below a prefix.
type handlers[F any] struct {
	mu  sync.RWMutex
	all []handler[F]
}

type handler[F any] struct {
	prefix string
	do     F
}

func (h *handlers[F]) add(prefix string, do F) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.all = append(h.all, handler[F]{prefix, do})
}

// of returns the handler with the longest prefix of a stream's name.
func (h *handlers[F]) of(stream string) (do F, ok bool) {
	found, ok := h.longest(stream, len(stream))
	return found.do, ok
}

// longest returns the handler with the longest prefix of a stream's name, among prefixes of at most limit bytes.
func (h *handlers[F]) longest(stream string, limit int) (found handler[F], ok bool) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for i := range h.all {
		if p := h.all[i].prefix; len(p) <= limit && strings.HasPrefix(stream, p) && (!ok || len(p) > len(found.prefix)) {
			found, ok = h.all[i], true
		}
	}
	return found, ok
}

type (
	forwarder = func(f core.Forward, done func(error))
	answerer  = func(s *core.Stream, body []byte, done func([]byte, error))
)

// OnForward names who routes what queues below prefix give up.
func (n *Node) OnForward(prefix string, to func(f core.Forward, done func(error))) {
	n.forwards.add(prefix, to)
}

// OnAsk names who answers questions about streams below prefix that this node leads.
func (n *Node) OnAsk(prefix string, answer func(s *core.Stream, body []byte, done func([]byte, error))) {
	n.answers.add(prefix, answer)
}

// OnVersion reports the cluster's version and each change of it, on the control loop.
func (n *Node) OnVersion(changed func(version int)) {
	n.onLoop(func() {
		n.view.versionWatchers = append(n.view.versionWatchers, changed)
		changed(int(n.view.version.Load()))
	})
}

// forward has a front end route what a queue gives up, and tells the shard what became of it.
func (n *Node) forward(f core.Forward) {
	done := func(err error) {
		n.ask(&request.Forwarded{Args: &shard.ForwardDone{Stream: f.Stream.ID, Epoch: f.Stream.Epoch,
			Offset: f.Offset, Err: err}})
	}
	if to, ok := n.forwards.of(core.OriginalName(f.Stream.Name)); ok {
		to(f, done)
		return
	}
	done(notStarted("forward", f.Stream))
}

// question has a front end answer a question.
func (n *Node) question(q shard.Question) {
	done := func(body []byte, err error) {
		n.ask(&request.Answer{Args: &shard.Answered{Question: q, Body: body, Err: err}})
	}
	n.offerQuestion(q, len(q.Stream.Name), done)
}

// offerQuestion passes a question to the handler with the longest prefix of at most limit bytes, and to the next one
// if that handler declines it.
func (n *Node) offerQuestion(q shard.Question, limit int, done func([]byte, error)) {
	h, ok := n.answers.longest(q.Stream.Name, limit)
	if !ok {
		done(nil, notStarted("answer", q.Stream))
		return
	}
	h.do(q.Stream, q.Body, func(body []byte, err error) {
		if errors.Is(err, errors.ErrUnsupported) {
			n.offerQuestion(q, len(h.prefix)-1, done)
			return
		}
		done(body, err)
	})
}

// notStarted is the error of a node that leads streams before its front ends have started.
func notStarted(op string, s *core.Stream) error {
	return &core.Error{Op: op, Name: s.Name, Kind: core.Unavailable, Detail: "this node is still starting"}
}
