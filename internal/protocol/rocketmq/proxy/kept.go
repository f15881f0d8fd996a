package proxy

import (
	"context"
	"maps"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/pop"
	"trine/internal/protocol/rocketmq/proxy/v2"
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

	unconfirmed map[pollSource]*sentResponse // see confirm
}

// pollSource is a queue that a push consumer polls, with one call at a time.
type pollSource struct {
	group, topic, broker string
	queue                int32
}

func sourceOf(group, topic string, q *v2.MessageQueue) pollSource {
	return pollSource{group, topic, q.GetBroker().GetName(), q.GetId()}
}

// sentResponse is the response to one poll.
type sentResponse struct {
	conn      *activity
	at        core.Time
	confirmBy core.Time // a later poll may be the retry after a timeout
	confirmed bool      // the client has received it
}

// delivery names one, whichever of its receipts is shown.
type delivery struct {
	group, topic, broker, lite string
	queue, offset              int64
}

type keeping struct {
	first  int64 // when the message was taken
	newest receipt
	sent   *sentResponse
}

func deliveryOf(group, topic string, r *receipt) delivery {
	return delivery{group, topic, r.Broker, r.Lite, r.Queue, r.Offset}
}

// add starts to renew the deliveries in the response to a call.
func (k *kept) add(call context.Context, from pollSource, rs []receipt) {
	now := k.c.s.o.Clock().Mono
	sent := &sentResponse{conn: linkOf(call).activity, at: now, confirmBy: now + transitMax}
	if left, ok := timeLeft(call); ok {
		sent.confirmBy = now + min(transitMax, core.Time(left-answerIn))
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.at == nil {
		k.at, k.unconfirmed = map[delivery]*keeping{}, map[pollSource]*sentResponse{}
	}
	k.unconfirmed[from] = sent
	for i := range rs {
		k.at[deliveryOf(from.group, from.topic, &rs[i])] = &keeping{rs[i].PopMs, rs[i], sent}
	}
}

// confirm must be called for each poll of a push consumer. The client's previous poll of that queue has then ended.
// Unless its connection broke or its deadline passed, the client has therefore received the response.
func (k *kept) confirm(call context.Context, from pollSource) {
	now := k.c.s.o.Clock().Mono
	k.mu.Lock()
	defer k.mu.Unlock()
	if sent := k.unconfirmed[from]; sent != nil {
		sent.confirmed = sent.conn == linkOf(call).activity && now < sent.confirmBy
		delete(k.unconfirmed, from)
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
	maps.DeleteFunc(k.unconfirmed, func(_ pollSource, sent *sentResponse) bool { return now.Mono >= sent.confirmBy })
	for d, one := range k.at {
		left := one.newest.PopMs + one.newest.Invisible - int64(now.Wall)
		switch {
		case left <= 0 || int64(now.Wall)-one.first > keptMax.Milliseconds():
			delete(k.at, d)
		case gone:
			delete(k.at, d)
			all = append(all, due{d, one.newest})
		case !one.sent.confirmed && one.sent.conn.mayHaveLost(one.sent.at):
			// A client that has received it can acknowledge it until it expires.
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
