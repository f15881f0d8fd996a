package management

import (
	"context"

	"trine/internal/core"
)

// beyond is above every offset: a read from there says where a stream begins and ends.
const beyond = core.Offset(1) << 60

// inspectAll asks queues for their counts, all at once; those that do not answer soon are left out. Of a stream
// all that it stores is ready, as in RabbitMQ.
func (s *server) inspectAll(c *call, queues []*core.Stream) map[core.StreamID]core.QueueInfo {
	type outcome struct {
		id core.StreamID
		core.QueueInfo
		err error
	}
	told := make(chan outcome, len(queues))
	for _, q := range queues {
		if q.Queue != nil {
			s.f.Core().Queue().Inspect(q.ID, func(i core.QueueInfo, err error) { told <- outcome{q.ID, i, err} })
			continue
		}
		ends := core.Read{Parts: []core.ReadPart{{Stream: q.ID, From: beyond}}}
		s.f.Core().Log().Read(ends, func(as []core.ReadAnswer) {
			o := outcome{id: q.ID, err: as[0].Err}
			if core.KindOf(o.err) == core.OutOfRange {
				o.Ready, o.err = int64(as[0].Committed-as[0].Start), nil
			}
			told <- o
		})
	}
	ctx, cancel := context.WithTimeout(c.Context(), inspectMax)
	defer cancel()
	infos := map[core.StreamID]core.QueueInfo{}
	for range queues {
		select {
		case o := <-told:
			if o.err == nil {
				infos[o.id] = o.QueueInfo
			}
		case <-ctx.Done():
			return infos
		}
	}
	return infos
}

// countReaders adds the consumers of streams to what they said: each is known to its own node alone.
func (k *known) countReaders(all []object) {
	streams := map[string]core.StreamID{}
	for _, o := range all {
		if q := k.streams[keyOf(o)]; q.Queue == nil {
			streams[keyOf(o)] = q.ID
		}
	}
	if len(streams) == 0 {
		return
	}
	for _, p := range k.s.gather(k.c, "consumers") {
		for _, o := range p.Consumers {
			host, _ := dotted(o, "queue.vhost").(string)
			name, _ := dotted(o, "queue.name").(string)
			id, is := streams[host+"\x00"+name]
			if i, told := k.infos[id]; is && told {
				i.Consumers = append(i.Consumers, core.ConsumerInfo{Active: true, Credit: 1})
				k.infos[id] = i
			}
		}
	}
}
