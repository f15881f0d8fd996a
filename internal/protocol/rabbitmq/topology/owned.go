package topology

import "trine/internal/core"

// owned has the exclusive queues of a virtual host by their connections: each connection
// asks for its own when it ends, however many others there are.
type owned map[core.Owner]map[string]*Queue

func (o owned) add(q *Queue) {
	if !q.Exclusive {
		return
	}
	if o[q.Stream.Owner] == nil {
		o[q.Stream.Owner] = map[string]*Queue{}
	}
	o[q.Stream.Owner][q.Name] = q
}

func (o owned) remove(q *Queue) {
	if q == nil || o[q.Stream.Owner][q.Name] != q {
		return
	}
	if delete(o[q.Stream.Owner], q.Name); len(o[q.Stream.Owner]) == 0 {
		delete(o, q.Stream.Owner)
	}
}

// dropQueue takes out a queue that is gone.
func (h *vhost) dropQueue(name string) {
	h.unlinkAll(h.byQueue[name].Items)
	h.owned.remove(h.queues[name])
	h.countReply(h.queues[name], -1)
	delete(h.queues, name)
	h.deletions++
}

// Owned gives the exclusive queues of a virtual host that an owner has, in order.
func (v *View) Owned(host string, o core.Owner) []*Queue {
	v.mu.RLock()
	defer v.mu.RUnlock()
	h := v.vhosts[host]
	if h == nil {
		return nil
	}
	var qs []*Queue
	for _, name := range sortedKeys(h.owned[o]) {
		qs = append(qs, h.owned[o][name])
	}
	return qs
}
