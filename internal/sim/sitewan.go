package sim

import (
	"slices"

	"trine/internal/core"
	"trine/internal/standby"
)

// wan is the network between the sites. A request that times out may still arrive, also after its retry.
type wan struct {
	latency    core.Time
	bytes      int          // of all requests and responses
	cutUntil   [2]core.Time // by the sending site
	lossyUntil core.Time    // messages are lost or delayed for seconds
	stalled    []string     // the streams that cannot be fetched
	slowUntil  core.Time    // fetches take much longer than polls

	// These are set in network seeds.
	bandwidth  int          // of fetches, in bytes per second; 0: unlimited
	idleAt     [2]core.Time // by the sending site: when it will have sent all earlier fetches
	largeUntil [2]core.Time // by the sending site: messages that fill a packet are lost
}

const forever core.Time = 1 << 62

func (w *wan) cut(until core.Time) { w.cutUntil = [2]core.Time{until, until} }

// send delivers a message from one site to the other, unless it is lost.
func (x *sites) send(from *site, size int, bulk bool, deliver func()) {
	w := &x.wan
	w.bytes += size
	delay := w.latency + x.between(0, w.latency/4)
	dir := slices.Index(x.both[:], from)
	if w.bandwidth > 0 && bulk {
		w.idleAt[dir] = max(w.idleAt[dir], x.now) + core.Time(size)*core.Second/core.Time(w.bandwidth)
		delay += w.idleAt[dir] - x.now
	}
	switch {
	case x.now < w.cutUntil[dir] || x.now < w.lossyUntil && x.chance(15):
		return
	case x.now < w.largeUntil[dir] && size >= packetBytes:
		x.reached[faultLarge]++
		return
	case x.now < w.lossyUntil && x.chance(15):
		delay += x.between(0, 5*core.Second)
	case x.now < w.slowUntil && bulk:
		delay += x.between(0, 800*core.Millisecond)
	}
	x.After(delay, deliver)
}

// sitePeer implements standby.Peer.
type sitePeer struct{ *host }

// call has a node of the other site serve a request.
func (p sitePeer) call(bulk bool, callee func() *host, request []byte, serve func(*host, func([]byte, error)), done func([]byte, error)) {
	finish := p.withTimeout(done)
	respond := func(b []byte, err error) { p.x.send(p.s.other, len(b), bulk, func() { finish(b, err) }) }
	if !p.alive() {
		return
	}
	p.x.send(p.s, len(request), bulk, func() {
		if h := callee(); h != nil {
			h.post(func() { serve(h, respond) })
		} else {
			respond(nil, errRefused)
		}
	})
}

func (p sitePeer) Control(request []byte, done func([]byte, error)) {
	lost, sent := p.intercept("Control"), p.x.now
	p.call(false, p.s.other.controlHost, request, func(h *host, respond func([]byte, error)) {
		if h.worker == nil {
			respond(nil, errRefused)
			return
		}
		h.worker.Serve(request, func(b []byte, err error) {
			if !h.intercept("Serve") && h.alive() && !lost {
				respond(b, err)
			}
		})
	}, func(b []byte, err error) {
		if err == nil {
			p.polledAt = sent
		}
		done(p.x.plant.corrupt(p.x, b), err)
	})
}

func (p sitePeer) Fetch(request []byte, done func([]byte, func(), error)) {
	lost := p.intercept("Fetch")
	p.call(true, p.s.other.anyHost, request, func(h *host, respond func([]byte, error)) {
		if !lost {
			standby.ServeFetch(siteEnv{host: h}, siteRules{h}, request, standby.LargeFetchBytes, respond)
		}
	}, func(b []byte, err error) { done(p.x.plant.corrupt(p.x, b), func() {}, err) })
}

// controlHost returns the node that runs the link according to a random node, whose metadata may be out of date.
func (s *site) controlHost() *host {
	if h := s.anyHost(); h != nil {
		if id := h.n.Docs[claimKey].Owner.Node; id != 0 && s.w.Nodes[id-1].up {
			return s.host(s.w.Nodes[id-1])
		}
	}
	return nil
}
