package management

import (
	"time"

	"trine/internal/core"
)

// slowQueueWait is how long a list of queues waits for a healthy one. Autoscalers read a missing count as an empty queue, so
// a late response is better than an incomplete one.
const slowQueueWait = 8 * time.Second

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
