package node

import (
	"slices"

	"trine/internal/core"
)

// replayBatch is how many existing streams a new watcher receives in one turn of the control loop.
const replayBatch = 1024

// watchStreams registers a watcher. If more than replayBatch streams match, it waits until the watcher has received
// them, so that later requests of the caller still follow them. The caller must then not be on an event loop.
func (n *Node) watchStreams(w streamWatcher) {
	v := n.view
	if len(v.list(w.prefix)) <= replayBatch {
		n.onLoop(func() { v.watchStreams(w) })
		return
	}
	listed := make(chan []*core.Stream, 1)
	running := n.awaitLoop(func() {
		v.streamWatchers = append(v.streamWatchers, w)
		listed <- v.list(w.prefix)
	})
	if !running {
		return
	}
	for batch := range slices.Chunk(<-listed, replayBatch) {
		n.awaitLoop(func() {
			for _, s := range batch {
				if v.byID[s.ID] == s { // otherwise, the watcher has received a newer state
					w.changed(s, false)
				}
			}
		})
	}
}

// awaitLoop runs fn on the control loop and waits for it. It reports false if the node has stopped first.
func (n *Node) awaitLoop(fn func()) bool {
	done := make(chan struct{})
	n.onLoop(func() {
		fn()
		close(done)
	})
	select {
	case <-done:
		return true
	case <-n.stop:
		return false
	}
}
