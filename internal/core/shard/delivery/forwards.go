package delivery

import "trine/internal/core"

const (
	// queueForwardBytes limits the dead letters and delayed messages that one queue has in memory. The last one may exceed
	// it. All queues of a shard have twice as much, so one slow queue does not stop the others.
	queueForwardBytes = 2 << 20
	shardForwardBytes = 2 * queueForwardBytes

	// forwardReadWait is how long a queue that cannot read its messages keeps its part of the window.
	forwardReadWait = 5 * core.Second
)

// forwardWindow lets the queues of a shard take turns at forwarding messages.
type forwardWindow struct {
	bytes     int
	waiting   []*term
	scheduled bool
}

// forwardShare is a queue's part of a forwardWindow.
type forwardShare struct {
	window   *forwardWindow
	bytes    int
	checkAt  core.Time
	waiting  bool
	admitted bool // it is the queue's turn
	answered bool // a result has arrived since checkAt was set
	stuck    bool
}

// limitForwards must be called before the queue's turn.
func (t *term) limitForwards() {
	s, w := &t.forwards, t.forwards.window
	limit := s.bytes
	if len(w.waiting) == 0 || s.admitted {
		limit += max(shardForwardBytes-w.bytes, 0)
	}
	s.admitted = false
	t.replica.Queue.LimitForwards(min(limit, queueForwardBytes))
}

// countForwards must be called after the queue has started or ended attempts.
func (t *term) countForwards() {
	s := &t.forwards
	bytes, limited := t.replica.Queue.ForwardsInProgress()
	s.stuck = s.stuck && bytes > 0
	if s.stuck { // it could not use a turn, and would request the next one at once
		bytes = 0
	} else if limited && bytes < queueForwardBytes && !s.waiting {
		s.waiting, s.window.waiting = true, append(s.window.waiting, t)
	}
	t.chargeForwards(min(bytes, queueForwardBytes))
	if bytes > 0 && s.checkAt == 0 {
		s.answered = false
		t.replica.Loop.Timers.Soonest(&s.checkAt, t.replica.Now()+forwardReadWait, t.checkForwards)
	}
}

// forwarded must be called after the queue has received the result of an attempt.
func (t *term) forwarded() {
	if t != nil && !t.suspended {
		t.forwards.answered, t.forwards.stuck = true, false
		t.countForwards()
	}
}

func (t *term) checkForwards() {
	if s := &t.forwards; s.bytes > 0 {
		s.stuck = !s.answered && len(t.pending)+len(t.deferred.items) > 0
		t.countForwards()
	}
}

// chargeForwards sets the queue's part of the window, and lets the next queue continue unless the window is full.
func (t *term) chargeForwards(bytes int) {
	if s := &t.forwards; s.window != nil {
		s.window.bytes += bytes - s.bytes
		s.bytes = bytes
		s.window.schedule()
	}
}

func (w *forwardWindow) schedule() {
	if !w.scheduled && len(w.waiting) > 0 && w.bytes < shardForwardBytes {
		w.scheduled = true
		w.waiting[0].replica.Loop.Continue(w.admitNext)
	}
}

func (w *forwardWindow) admitNext() {
	if t := w.waiting[0]; w.bytes < shardForwardBytes {
		w.waiting[0], w.waiting = nil, w.waiting[1:]
		t.forwards.waiting, t.forwards.admitted = false, true
		t.replica.Mark()
	}
	w.scheduled = false
	w.schedule()
}
