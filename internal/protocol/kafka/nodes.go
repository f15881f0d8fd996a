package kafka

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/settings"
)

func itoa[T ~int32 | ~uint32](n T) string { return strconv.FormatInt(int64(n), 10) }

// describeLogDirs gives what this node has on its disk, which is one directory.
func (c *Conn) describeLogDirs(r *request, q *kmsg.DescribeLogDirsRequest) {
	a := answerTo[*kmsg.DescribeLogDirsResponse](q)
	dir := kmsg.NewDescribeLogDirsResponseDir()
	dir.Dir = c.f.cfg.Dir
	if c.f.cfg.Disk != nil {
		if total, free := c.f.cfg.Disk(); total > 0 {
			dir.TotalBytes, dir.UsableBytes = total, free
		}
	}
	wanted := map[string]map[int32]bool{}
	for _, t := range q.Topics {
		for _, p := range t.Partitions {
			if wanted[t.Topic] == nil {
				wanted[t.Topic] = map[int32]bool{}
			}
			wanted[t.Topic][p] = true
		}
	}
	parts := newCountdown(func() {
		dir.Topics = slices.DeleteFunc(dir.Topics, func(t kmsg.DescribeLogDirsResponseDirTopic) bool { return len(t.Partitions) == 0 })
		a.Dirs = append(a.Dirs, dir)
		r.reply(a)
	})
	for _, t := range c.f.topics.all() {
		i := len(dir.Topics)
		out := kmsg.NewDescribeLogDirsResponseDirTopic()
		out.Topic = t.name
		dir.Topics = append(dir.Topics, out)
		for _, p := range t.parts {
			s := p.stream.Load()
			if q.Topics != nil && !wanted[t.name][p.index] || s == nil || !isMember(s, c.f.self()) {
				continue
			}
			parts.add(1)
			c.f.core.Log().Survey(core.SurveyAsk{Stream: s.ID}, func(about core.Survey, err error) {
				c.later(func() {
					if err == nil {
						one := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
						one.Partition, one.Size = p.index, about.Bytes
						one.OffsetLag = max(0, int64(about.Committed-about.End))
						dir.Topics[i].Partitions = append(dir.Topics[i].Partitions, one)
					}
					parts.done()
				})
			})
		}
	}
	parts.done()
}

func isMember(s *core.Stream, n core.NodeID) bool {
	return slices.ContainsFunc(s.Members, func(m core.Member) bool { return m.Node == n })
}

// alterReplicaLogDirs refuses: a node has one directory, where everything is already.
func (c *Conn) alterReplicaLogDirs(r *request, q *kmsg.AlterReplicaLogDirsRequest) {
	a := answerTo[*kmsg.AlterReplicaLogDirsResponse](q)
	for _, d := range q.Dirs {
		for _, t := range d.Topics {
			out := kmsg.NewAlterReplicaLogDirsResponseTopic()
			out.Topic = t.Topic
			for _, index := range t.Partitions {
				p := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
				p.Partition = index
				switch s := c.f.topics.get(t.Topic).stream(index); {
				case d.Dir != c.f.cfg.Dir:
					p.ErrorCode = errcode.LogDirNotFound
				case s == nil || !isMember(s, c.f.self()):
					p.ErrorCode = errcode.ReplicaNotAvailable
				}
				out.Partitions = append(out.Partitions, p)
			}
			a.Topics = append(a.Topics, out)
		}
	}
	r.reply(a)
}

// describeQuorum says how the nodes stand that vote about the catalog.
func (c *Conn) describeQuorum(r *request, q *kmsg.DescribeQuorumRequest) {
	a := answerTo[*kmsg.DescribeQuorumResponse](q)
	if len(q.Topics) != 1 || q.Topics[0].Topic != quorumTopic || len(q.Topics[0].Partitions) != 1 ||
		q.Topics[0].Partitions[0].Partition != 0 {
		for _, t := range q.Topics {
			out := kmsg.NewDescribeQuorumResponseTopic()
			out.Topic = t.Topic
			for _, asked := range t.Partitions {
				p := kmsg.NewDescribeQuorumResponseTopicPartition()
				p.Partition, p.ErrorCode = asked.Partition, errcode.UnknownTopicOrPartition
				out.Partitions = append(out.Partitions, p)
			}
			a.Topics = append(a.Topics, out)
		}
		r.reply(a)
		return
	}
	c.f.core.Log().Survey(core.SurveyAsk{Stream: core.CatalogStream}, func(about core.Survey, err error) {
		c.later(func() {
			if err != nil {
				a.ErrorCode = errcode.RequestTimedOut
			} else {
				quorumAnswer(a, &about, c.f.core.Cluster().Nodes(), c.w.Now().Wall)
				for _, n := range c.nodes() {
					AddNode(a, int32(n.id), n.host, uint16(n.port))
				}
			}
			r.reply(a)
		})
	})
}

// updateFeatures takes what is so already, and refuses the rest with the reason.
func (c *Conn) updateFeatures(r *request, q *kmsg.UpdateFeaturesRequest) {
	r.reply(settings.UpdateFeatures(q, c.f.core.Cluster().Version()))
}
