package shard

import "trine/internal/core"

// Front ends may need the latest metadata for each message, so Ask.SyncFor works without a control step. The data
// shard asks the metadata leader for its commit index, one of the leader's data shards responds, and the first shard
// finds that its node has applied that index. All of this only reads nodeState. In any other case, such as a missing
// leader or a node that lags, the control shard's sync takes over.

// syncFor calls done once all metadata that was committed before the call is applied on this node. The calls of one
// shard complete in order.
func (s *Shard) syncFor(done func(error)) {
	if s.index == Control {
		s.sync(done)
		return
	}
	s.dataSyncs.next = append(s.dataSyncs.next, done)
	s.startDataSync()
}

// startDataSync starts one synchronization for all callers that wait, unless one is in progress.
func (s *Shard) startDataSync() {
	q := &s.dataSyncs
	if q.asking || len(q.next) == 0 {
		return
	}
	q.asking, q.now, q.next = true, q.next, q.now
	if !s.member {
		s.delegateDataSync()
	} else if index, ok := s.readIndex(); ok {
		s.awaitIndex(index)
	} else if leader := s.catalogLeader(); leader == 0 {
		s.delegateDataSync()
	} else {
		s.request(leader, &core.ReadIndex{}, s.readIndexReceived)
	}
}

func (s *Shard) readIndexReceived(r *core.Response) {
	if b, ok := r.Body.(*core.ReadIndexDone); ok && r.Err == nil {
		s.awaitIndex(b.Index)
		return
	}
	s.delegateDataSync()
}

// awaitIndex ends the synchronization once the metadata is applied up to an index.
func (s *Shard) awaitIndex(index core.Index) {
	if index <= s.agreed.done {
		s.endDataSync(nil)
		return
	}
	s.delegateDataSync()
}

// delegateDataSync leaves the synchronization to the control shard, which retries it and limits its duration.
func (s *Shard) delegateDataSync() {
	s.exclusively(func() { s.control().sync(s.endDataSync) })
}

func (s *Shard) endDataSync(err error) {
	q := &s.dataSyncs
	if err != nil { // later callers must not wait for a second timeout
		q.now, q.next = append(q.now, q.next...), nil
	}
	for _, done := range q.now {
		done(err)
	}
	q.asking, q.now = false, core.Emptied(q.now)
	s.startDataSync()
}

// answerReadIndex responds to a peer that synchronizes its metadata.
func (s *Shard) answerReadIndex(p *peer, id uint64, m *core.ReadIndex) {
	switch index, ok := s.readIndex(); {
	case ok:
		s.respond(p, id, nil, &core.ReadIndexDone{Index: index})
	case !s.exclusive:
		s.exclusively(func() { s.answerReadIndex(p, id, m) })
	case !s.control().forwardToLeader(p, id, m):
		s.respond(p, id, &core.Error{Op: "read cluster metadata", Kind: core.NotLeader}, nil)
	}
}
