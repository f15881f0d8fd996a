package proxy

import (
	"context"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/pop"
	"trine/internal/protocol/rocketmq/wire"
)

// Messages of push consumers stay invisible as long as their client is connected: they are taken for keepFor, and
// that is renewed when less than renewAhead is left, up to keptMax in all.
const (
	keepFor    = 60 * time.Second
	renewAhead = 15 * time.Second
	keptMax    = 3 * time.Hour
)

// kept are a client's deliveries that the server renews, with the newest receipt of each.
type kept struct {
	c  *client
	mu sync.Mutex
	at map[delivery]*keeping
}

// delivery names one, whichever of its receipts is shown.
type delivery struct {
	group, topic, broker, lite string
	queue, offset              int64
}

type keeping struct {
	first  int64 // when the message was taken
	newest receipt
	conn   *activity // on which it was sent
	sentAt core.Time
}

func deliveryOf(group, topic string, r *receipt) delivery {
	return delivery{group, topic, r.Broker, r.Lite, r.Queue, r.Offset}
}

func (k *kept) add(group, topic string, rs []receipt, conn *activity) {
	now := k.c.s.o.Clock().Mono
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.at == nil {
		k.at = map[delivery]*keeping{}
	}
	for i := range rs {
		k.at[deliveryOf(group, topic, &rs[i])] = &keeping{rs[i].PopMs, rs[i], conn, now}
	}
}

// get returns the newest receipt of the delivery that r is of.
func (k *kept) get(group, topic string, r *receipt) (receipt, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	one := k.at[deliveryOf(group, topic, r)]
	if one == nil || r.PopMs < one.first { // or of an earlier delivery
		return receipt{}, false
	}
	return one.newest, true
}

func (k *kept) drop(group, topic string, rs []receipt) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for i := range rs {
		delete(k.at, deliveryOf(group, topic, &rs[i]))
	}
}

// look renews what is due. Where the client is gone, its messages go to others instead.
func (k *kept) look(now core.Now, gone bool) {
	type due struct {
		delivery
		was receipt
	}
	var all []due
	k.mu.Lock()
	for d, one := range k.at {
		left := one.newest.PopMs + one.newest.Invisible - int64(now.Wall)
		switch {
		case left <= 0 || int64(now.Wall)-one.first > keptMax.Milliseconds():
			delete(k.at, d)
		case gone:
			delete(k.at, d)
			all = append(all, due{d, one.newest})
		case one.conn.mayHaveLost(one.sentAt): // a client that has received it can acknowledge it until it expires
		case left < renewAhead.Milliseconds():
			all = append(all, due{d, one.newest})
		}
	}
	k.mu.Unlock()
	if len(all) == 0 {
		return
	}
	in := keepFor
	if gone {
		in = releaseIn
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookEvery)
	defer cancel()
	s := k.c.remote()
	rs := make([]*request, len(all))
	for i := range all {
		rs[i] = s.change(all[i].group, all[i].topic, &all[i].was, in)
		rs[i].w.Bool(pop.Renewal, !gone)
	}
	if s.ask(ctx, rs...) != nil {
		return // they are due again, or come again in their time
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for i, r := range rs {
		switch one := k.at[all[i].delivery]; {
		case one == nil || one.newest != all[i].was:
		case r.answer.Code == wire.Success:
			one.newest = r.changed(all[i].was)
		case r.answer.Code == wire.NoMessage: // for example, it was acknowledged through another node
			delete(k.at, all[i].delivery)
		}
		r.free()
	}
}
