package shard

import (
	"trine/internal/core"
	"trine/internal/core/queue"
	"trine/internal/core/replica"
	"trine/internal/core/stream"
)

// A checkpoint says what a stream remembers beside its bytes. Where a disk lost that, and the
// entries that it was made of are no longer there, a copy among several begins anew and is
// filled by its leader. The only copy goes on with what is known of the checkpoint: no record is
// lost, but producers' sequences are forgotten, and a queue's messages that were settled lately
// may be delivered again.

// reheaded gives what to open a copy from whose checkpoint is lost.
func (s *Shard) reheaded(st *core.Stream, rec *core.Recovered) *core.Recovered {
	if len(st.Members) != 1 {
		return s.anew(rec)
	}
	cp := *rec.Checkpoint
	cp.Memory = stream.NewMemory().Encode()
	if st.Policy.Raft() {
		cp.Members = replica.Alone(s.cfg.Self.Disk)
	}
	if st.Queue != nil {
		cp.Machine = queue.Found(max(rec.Start, cp.Start), cp.Next, rec.Wanted, rec.Bytes, s.now.Wall).Encode()
	}
	s.note(8, "the only replica lost its checkpoint; messages may be redelivered",
		"stream", st.Name, "damage", rec.Damage)
	left := *rec
	left.Checkpoint = &cp
	return &left
}

// anew has the disk forget all of a copy but its vote.
func (s *Shard) anew(rec *core.Recovered) *core.Recovered {
	left := &core.Recovered{Stream: rec.Stream, Road: rec.Road, Damage: rec.Damage,
		State: core.HardState{Epoch: rec.State.Epoch, Vote: rec.State.Vote}}
	w := core.Write{ID: s.id(), Stream: rec.Stream, Road: rec.Road, Remove: true, State: &left.State}
	if s.out == nil || rec.Stream == core.CatalogStream {
		s.anews = append(s.anews, w) // the first Step takes it along
	} else {
		s.out.Writes = append(s.out.Writes, w)
	}
	return left
}
