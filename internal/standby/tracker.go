package standby

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// nodeWait is how long a refresh waits for a node before it treats the node's streams as unknown.
const nodeWait = core.Second

// forgetAfter is how long the progress of a removed stream is kept. A renamed stream is reported as removed first, and
// its leader does not repeat progress that has not changed.
const forgetAfter = 10 * core.Second

// tracker collects the progress of all streams from the nodes of the local cluster.
type tracker struct {
	env     Env
	retain  core.Time           // see core.ProgressAsk
	changed func(core.StreamID) // called when the result of lookup may have changed

	nodes   map[core.NodeID]*trackedNode
	streams map[core.StreamID]*trackedStream
	removed map[core.StreamID]core.Time
	running bool
	waiting []func() // for the next refresh
}

type trackedNode struct {
	process core.Incarnation
	cursor  uint64
	busy    bool
	current bool // it answered the last refresh
}

type trackedStream struct {
	node     *trackedNode // nil if it no longer leads
	progress core.Progress
}

func newTracker(env Env, changed func(core.StreamID)) *tracker {
	return &tracker{env: env, changed: changed, removed: map[core.StreamID]core.Time{},
		nodes: map[core.NodeID]*trackedNode{}, streams: map[core.StreamID]*trackedStream{}}
}

// lookup returns a stream's progress. Leads is false unless the stream's current leader answered the last refresh.
func (t *tracker) lookup(s *core.Stream) core.Progress {
	if x := t.streams[s.ID]; x != nil && x.node != nil && x.node.current && x.progress.Epoch >= s.Epoch {
		return x.progress
	}
	return core.Progress{Stream: s.ID}
}

func (t *tracker) streamChanged(id core.StreamID, gone bool) {
	if gone {
		t.removed[id] = t.env.Now().Mono
	} else {
		delete(t.removed, id)
	}
}

// prune drops the progress of the streams that were removed some time ago.
func (t *tracker) prune(now core.Time) {
	for id, at := range t.removed {
		if now-at > forgetAfter {
			delete(t.removed, id)
			delete(t.streams, id)
		}
	}
}

// refresh asks all nodes, and calls done when lookup reflects everything that they committed before this call.
func (t *tracker) refresh(done func()) {
	if t.waiting = append(t.waiting, done); !t.running {
		t.start()
	}
}

func (t *tracker) start() {
	waiting, answered := t.waiting, map[*trackedNode]bool{}
	t.running, t.waiting = true, nil
	finished := false
	finish := func() {
		if finished {
			return
		}
		finished = true
		for _, id := range sortedKeys(t.nodes) {
			t.setCurrent(t.nodes[id], answered[t.nodes[id]])
		}
		for _, done := range waiting {
			done()
		}
		if t.running = false; len(t.waiting) > 0 {
			t.start()
		}
	}
	pending := 0
	for _, info := range t.env.Nodes() {
		n := t.nodes[info.Node]
		if n == nil {
			n = &trackedNode{}
			t.nodes[info.Node] = n
		}
		if info.Witness || n.busy || !info.Self && !info.Reachable() {
			continue
		}
		pending++
		t.ask(info.Node, n, func(ok bool) {
			answered[n] = ok
			if pending--; pending == 0 {
				finish()
			}
		})
	}
	t.env.After(nodeWait, finish)
}

// ask fetches a node's changes. A late response is still applied, so that the next one is small.
func (t *tracker) ask(id core.NodeID, n *trackedNode, done func(ok bool)) {
	n.busy = true
	request := progressRequest{Process: n.process, ProgressAsk: core.ProgressAsk{Since: n.cursor, Retain: t.retain}}
	received := func(r progressResponse, err error) {
		if n.busy = false; err == nil {
			t.apply(n, &r)
		}
		done(err == nil)
	}
	if id == t.env.Self().Node {
		localProgress(t.env, request, received)
		return
	}
	t.env.CallNode(id, wire.Append(nil, request.fields), func(b []byte, err error) {
		var r progressResponse
		if err == nil {
			err = wire.Decode(b, r.fields)
		}
		received(r, err)
	})
}

func (t *tracker) apply(n *trackedNode, r *progressResponse) {
	if r.Process != n.process {
		for _, id := range t.ledBy(n) {
			t.streams[id].node = nil
			t.changed(id)
		}
	}
	n.process, n.cursor = r.Process, r.Cursor
	for _, p := range r.Streams {
		switch x := t.streams[p.Stream]; {
		case p.Leads && x == nil:
			t.streams[p.Stream] = &trackedStream{n, p}
		case p.Leads && p.Epoch >= x.progress.Epoch:
			x.node, x.progress = n, p
		case !p.Leads && x != nil && x.node == n:
			x.node = nil
		default:
			continue // from a deposed leader
		}
		t.changed(p.Stream)
	}
}

func (t *tracker) setCurrent(n *trackedNode, current bool) {
	if n.current != current {
		n.current = current
		for _, id := range t.ledBy(n) {
			t.changed(id)
		}
	}
}

func (t *tracker) ledBy(n *trackedNode) (ids []core.StreamID) {
	for id, s := range t.streams {
		if s.node == n {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// ServeProgress answers a request that another node of the cluster made with Env.CallNode.
func ServeProgress(env Env, request []byte, done func([]byte, error)) {
	var r progressRequest
	if err := wire.Decode(request, r.fields); err != nil {
		done(nil, core.Fail("report progress", core.Invalid, "malformed request: %v", err))
		return
	}
	localProgress(env, r, func(response progressResponse, err error) { done(wire.Append(nil, response.fields), err) })
}

func localProgress(env Env, r progressRequest, done func(progressResponse, error)) {
	process := env.Self().Incarnation
	if r.Process != process {
		r.Since = 0
	}
	env.Progress(r.ProgressAsk, func(report core.ProgressReport, err error) { done(progressResponse{process, report}, err) })
}
