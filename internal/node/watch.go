package node

import "trine/internal/core"

// A new watcher receives the existing streams in batches. A turn of the control loop begins no batch after replayTime.
const (
	replayAtOnce = 1024
	replayBatch  = 64
	replayTime   = 5 * core.Millisecond
)

// watchStreams registers a watcher. If more than replayAtOnce streams match, it waits until the watcher has received
// them, so that later requests of the caller still follow them. The caller must then not be on an event loop.
func (n *Node) watchStreams(w streamWatcher) {
	v := n.view
	if len(v.list(w.prefix)) <= replayAtOnce {
		n.onLoop(func() { v.watchStreams(w) })
		return
	}
	var left []*core.Stream
	running := n.awaitLoop(func() { v.streamWatchers, left = append(v.streamWatchers, w), v.list(w.prefix) })
	for running && len(left) > 0 {
		running = n.awaitLoop(func() {
			for end := n.mono() + replayTime; len(left) > 0 && n.mono() < end; {
				batch := left[:min(len(left), replayBatch)]
				for _, s := range batch {
					if v.byID[s.ID] == s { // otherwise, the watcher has received a newer state
						w.changed(s, false)
					}
				}
				left = left[len(batch):]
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
