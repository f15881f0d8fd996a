package standby

// forwards reports whether the broker moves messages from s to other streams, as dead letters or after a delay.
func (s *stream) forwards() bool { return s.Queue != nil && len(s.Queue.ForwardTo) > 0 }

// targetsCopied reports whether the streams that the current round has left out lack no forwarded message. Otherwise,
// a queue that forwards must keep its messages, because its state does not tell which ones were forwarded, or where to.
// Any data stream can be the target, including the queue itself.
func (r *rounds) targetsCopied() bool {
	for id := range r.current.leftOut {
		s := r.f.streams[id]
		if s == nil || s.class == DataStream && !r.lacksOnlyDeleted(s) {
			return false
		}
	}
	return true
}

// lacksOnlyDeleted reports whether everything that a full copy lacks had left the source in the current round's state.
// A later state would not do, because the round's ends may not cover the streams to which those messages have moved.
func (r *rounds) lacksOnlyDeleted(s *stream) bool {
	p, found := r.current.state.progress[s.ID]
	if !found || !s.known || !s.mayFreeSpace() {
		return false
	}
	if p.Queue == nil {
		return p.Start >= s.progress.Committed
	}
	unsettled := p.Queue.Unsettled
	return p.Queue.Known >= s.progress.Committed && (len(unsettled) == 0 || unsettled[len(unsettled)-1].To < s.full.end)
}
