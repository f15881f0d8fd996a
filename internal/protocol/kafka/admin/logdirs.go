package admin

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/topics"
)

// DescribeLogDirs handles DescribeLogDirs, which returns the size and the lag of this node's replicas. A null list of topics
// means all. Version 4 adds the space of the volume.
func (s *Service) DescribeLogDirs(r *conn.Request, req *kmsg.DescribeLogDirsRequest) {
	dir := kmsg.NewDescribeLogDirsResponseDir()
	dir.Dir = s.Dir
	if s.Disk != nil {
		if total, free := s.Disk(); total > 0 {
			dir.TotalBytes, dir.UsableBytes = total, free
		}
	}
	selected := map[topics.PartitionKey]bool{}
	for _, t := range req.Topics {
		for _, index := range t.Partitions {
			selected[topics.PartitionKey{Topic: t.Topic, Index: index}] = true
		}
	}
	pending := conn.NewCountdown(func() {
		resp := conn.ResponseTo[*kmsg.DescribeLogDirsResponse](req)
		dir.Topics = slices.DeleteFunc(dir.Topics, func(t kmsg.DescribeLogDirsResponseDirTopic) bool { return len(t.Partitions) == 0 })
		resp.Dirs = append(resp.Dirs, dir)
		r.Reply(resp)
	})
	for i, t := range s.Topics.All() {
		dir.Topics = append(dir.Topics, kmsg.DescribeLogDirsResponseDirTopic{Topic: t.Name})
		for _, p := range t.Partitions {
			stream := p.Stream.Load()
			if req.Topics != nil && !selected[topics.PartitionKey{Topic: t.Name, Index: p.Index}] || !s.hasReplica(stream) {
				continue
			}
			pending.Add(1)
			s.Node.Core.Log().Survey(core.SurveyAsk{Stream: stream.ID}, func(state core.Survey, err error) {
				r.Resume(func() {
					if err == nil {
						dir.Topics[i].Partitions = append(dir.Topics[i].Partitions, kmsg.DescribeLogDirsResponseDirTopicPartition{
							Partition: p.Index, Size: state.Bytes, OffsetLag: max(0, int64(state.Committed-state.End))})
					}
					pending.Done()
				})
			})
		}
	}
	pending.Done()
}

// hasReplica reports whether this node has a replica of a stream, which may be nil.
func (s *Service) hasReplica(stream *core.Stream) bool {
	return stream != nil && topics.HasReplicaOn(stream, s.Node.ID())
}

// AlterReplicaLogDirs handles AlterReplicaLogDirs. A node has one directory, so it accepts only a move to that.
func (s *Service) AlterReplicaLogDirs(r *conn.Request, req *kmsg.AlterReplicaLogDirsRequest) {
	resp := conn.ResponseTo[*kmsg.AlterReplicaLogDirsResponse](req)
	for _, dir := range req.Dirs {
		for _, t := range dir.Topics {
			out := kmsg.AlterReplicaLogDirsResponseTopic{Topic: t.Topic}
			for _, index := range t.Partitions {
				p := kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: index}
				switch {
				case dir.Dir != s.Dir:
					p.ErrorCode = errcode.LogDirNotFound
				case !s.hasReplica(s.Topics.Get(t.Topic).Stream(index)):
					p.ErrorCode = errcode.ReplicaNotAvailable
				}
				out.Partitions = append(out.Partitions, p)
			}
			resp.Topics = append(resp.Topics, out)
		}
	}
	r.Reply(resp)
}
