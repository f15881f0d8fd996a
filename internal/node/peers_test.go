package node

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"syscall"
	"testing"
	"time"

	"trine/internal/core"
	wire "trine/internal/peerwire"
)

func TestConfiguredAddressOutweighsTheMetadata(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{empty: true, change: func(c *Config) { c.Advertise = "own" }})
		info := func(id core.NodeID, address string, removed bool) core.NodeInfo {
			return core.NodeInfo{Peer: process(id, 1), Addresses: map[string]string{LinkAddress: address}, Removed: removed}
		}
		m.peers.get(4, "learned", false)
		m.peers.get(4, "older", true)
		m.peers.get(4, "configured", true)
		m.peers.get(1, "old", false)
		m.peers.get(3, "kept", false)
		m.peers.learn([]core.NodeInfo{info(0, "x", false), info(1, "new", false), info(2, "x", false), info(3, "", false),
			info(4, "x", false), info(5, "", false), info(6, "x", true)})
		check(t, "addresses", m.peers.addresses(), "[{1 new} {2 own} {3 kept} {4 configured}]")
		m.peers.learn([]core.NodeInfo{info(1, "", true), info(3, "", true)})
		m.peers.learn([]core.NodeInfo{info(3, "", false)})
		check(t, "after a removal", m.peers.addresses(), "[{2 own} {3 kept} {4 configured}]")
		pass(time.Second)
		check(t, "dials without a cluster", len(memNetworkOf(t).takeDials()), 0)
		m.cluster.Store(5)
		m.peers.get(7, "127.0.0.1:7", true)
		m.fail(nil)
		check(t, "new peer of a stopped node", m.peers.get(8, "x", true) == nil, true)
	})
}

func TestReusedIDIsNotDialedAtTheRemovedNodesAddress(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{empty: true, change: func(c *Config) { c.Advertise = "own" }})
		learn := func(address string, removed bool) {
			addresses := map[string]string{LinkAddress: address}
			m.peers.learn([]core.NodeInfo{{Peer: process(3, 1), Addresses: addresses, Removed: removed},
				{Peer: process(4, 1), Addresses: addresses, Removed: removed}})
		}
		m.peers.get(3, "old", true)
		m.peers.get(4, "proxy", true)
		learn("old", true)
		learn("new", false)
		check(t, "addresses", m.peers.addresses(), "[{2 own} {3 new} {4 proxy}]")
	})
}

func TestBulkOfferCountsOnlyOtherNodes(t *testing.T) {
	m := idle(t, setup{shards: offering(8)})
	for id := range core.NodeID(4) {
		m.addPeer(10+id, "")
	}
	check(t, "offer with four peers", m.bulkOffer(), bulkTotal/4)
}

func TestPeerIsDialedAtGrowingIntervals(t *testing.T) {
	for _, id := range []core.NodeID{1, 3} {
		simulate(t, func(t *testing.T) {
			m := idle(t, setup{empty: true})
			dialsIn := func(d time.Duration) (ms []int64) {
				began := time.Now()
				pass(d)
				for _, d := range memNetworkOf(t).takeDials() {
					ms = append(ms, d.at.Sub(began).Milliseconds())
				}
				return ms
			}
			p := m.peers.get(id, "127.0.0.1:1", true)
			pass(0)
			m.cluster.Store(5)
			check(t, "first dials", dialsIn(time.Second), "[5 15 35 75 155 315 565 815]")
			m.peers.dial(9)
			m.peers.dial(id)
			dials := dialsIn(200 * time.Millisecond)
			check(t, "on request", list(len(dials), dials[0], dials[max(len(dials)-5, 0):]), "24 0 [95 100 110 130 170]")
			m.peers.learn([]core.NodeInfo{{Peer: process(id, 1), Removed: true}})
			check(t, "after its removal", dialsIn(time.Minute), "[50]")
			p.wake()
			check(t, "after it has called", dialsIn(time.Minute), "[0]")
		})
	}
}

func TestShardLearnsOfEachChangeOfALinkOnce(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{})
		p := m.addPeer(3, "")
		join := func(incarnation core.Incarnation) *link {
			k, _ := p.pipeLink(t, incarnation, 1)
			if !p.joined(k) {
				k.end(errEnded)
			}
			return k
		}
		expect := func(what, events string, connected bool) {
			t.Helper()
			woken := signaled(m.loops.control.inbox.wake)
			check(t, what, list(m.queued(), woken, m.Connected(3), m.Connected(4)), list(events, events != "", connected, false))
		}
		p.gone()
		expect("refusal before any link", "", false)
		p.refusal.what = &refused{}
		first := join(1)
		p.gone()
		expect("first link", "up 3", true)
		check(t, "state", list(m.linked.Load(), p.refusal.what), "true <nil>")
		join(1)
		expect("same process", "down 3 gone=false, up 3", true)
		check(t, "delivery on the old link", p.deliver(first.lanes[0], nil, 0), false)
		k := join(2)
		expect("new process", "down 3 gone=false, down 3 gone=true, up 3", true)
		signaled(p.kick)
		k.reset(time.Hour)
		check(t, "after a reset", list(p.probeMode(), signaled(p.kick)), list(wire.ProbeSuspended, true))
		p.gone()
		p.gone()
		expect("exit", "down 3 gone=false, down 3 gone=true", false)
		check(t, "after the exit", p.probeMode(), wire.ProbeRequired)
		k = join(3)
		other, _ := p.pipeLink(t, 3, 1)
		other.end(errEnded)
		expect("unused link", "up 3", true)

		p.remove(&core.NodeInfo{Former: []core.DiskID{103}})
		p.remove(&core.NodeInfo{Removed: true, Former: []core.DiskID{7}})
		pass(time.Minute)
		expect("removal of another disk", "", true)
		p.remove(&core.NodeInfo{})
		p.remove(&core.NodeInfo{Removed: true, Former: []core.DiskID{103}})
		pass(removedHears - 1)
		expect("removed", "", true)
		pass(1)
		expect("removed for a while", "down 3 gone=false", false)
		p.closed = true
		join(3)
		p.closed = false
		m.fail(nil)
		join(3)
		expect("stopped", "", false)
		pass(0)
		check(t, "open connections", k.lanes[0].conn.(*memConn).isClosed(), true)
	})
}

func TestShardLearnsWhetherAnExitedPeerStillRefusesConnections(t *testing.T) {
	m := idle(t, setup{})
	p := m.addPeer(3, "")
	p.last = process(3, 1)
	for i, dial := range []struct {
		err  error
		want string
	}{
		{syscall.ETIMEDOUT, ""},
		{syscall.ECONNREFUSED, "down 3 gone=true"},
		{syscall.ECONNREFUSED, ""},
		{syscall.ETIMEDOUT, "redialed 3 answered=false"},
		{syscall.EHOSTUNREACH, ""},
		{syscall.ECONNREFUSED, "redialed 3 answered=true"},
	} {
		p.failed(wire.Hello{}, dial.err)
		if got := m.queued(); got != dial.want {
			t.Errorf("dial %d (%v): got events %q, want %q", i+1, dial.err, got, dial.want)
		}
	}
}

func TestNextLinkNeedsAProbeAfterPossibleLossOfPackets(t *testing.T) {
	for _, c := range []struct {
		why     error
		silence time.Duration
		want    bool
	}{{io.EOF, time.Second, false}, {io.EOF, time.Second + 1, true}, {errStalled, 0, true}, {syscall.ETIMEDOUT, 0, true}} {
		simulate(t, func(t *testing.T) {
			k, _ := idle(t, setup{}).addLink(t, 3, 1)
			pass(c.silence)
			k.end(c.why)
			check(t, list(c), k.of.probeMode() == wire.ProbeRequired, c.want)
			k.of.probeFailed()
			check(t, "after a failed probe", k.of.probeMode(), wire.ProbeRequired)
		})
	}
}

func TestIncomingConnectionsFormALinkOnlyIfTheyBelongTogether(t *testing.T) {
	for name, change := range map[string]func(*wire.Hello){
		"":          func(*wire.Hello) {},
		"link":      func(h *wire.Hello) { h.Link++ },
		"process":   func(h *wire.Hello) { h.Peer.Incarnation++ },
		"count":     func(h *wire.Hello) { h.Bulk = 2 },
		"duplicate": func(h *wire.Hello) { h.Purpose = wire.ForControl },
	} {
		simulate(t, func(t *testing.T) {
			m := idle(t, setup{})
			p, h := m.addPeer(1, ""), helloFrom(1, wire.ForBulk)
			control, _ := pipe(t)
			bulk, _ := pipe(t)
			p.collect(control, helloFrom(1, wire.ForControl), wire.Hello{Version: 4})
			change(&h)
			k, obsolete := p.collect(bulk, h, wire.Hello{Version: 3})
			if closeAll(obsolete); name == "" {
				check(t, "link", list(slices.Equal(k.conns, []net.Conn{control, bulk}), k.told, p.partial, len(obsolete)), "true 3 <nil> 0")
				closeAll(k.conns)
			}
			check(t, name, list(k == nil, control.isClosed(), bulk.isClosed()), list(name != "", true, name == ""))
			m.Close()
			k, obsolete = p.collect(bulk, h, h)
			check(t, "after Close", list(k, len(obsolete), p.partial), "<nil> 1 <nil>")
		})
	}
}

// resetConn reports the end of its data as a reset.
type resetConn struct{ net.Conn }

func (c resetConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err == io.EOF {
		err = syscall.ECONNRESET
	}
	return n, err
}

func TestAcceptedConnectionNeedsItsProbeAndGoFrame(t *testing.T) {
	probe, goFrame := string(core.ProbePadding), string(wire.AppendGo(nil, wire.Version))
	message, _ := wire.AppendFrames(nil, wire.Version, core.LaneControl, &core.Beat{Seq: 1})
	for name, c := range map[string]struct {
		probes, unknown bool
		sent, end       string
		want            string // the wait, whether the connection is closed, and the events
	}{
		"go":                 {sent: goFrame, want: "0s false"},
		"probe and go":       {probes: true, sent: probe + goFrame, want: "0s false"},
		"message":            {sent: string(message), want: "0s true"},
		"unknown peer":       {unknown: true, sent: goFrame, want: "0s true"},
		"silence":            {want: "2s true"},
		"lost probe":         {probes: true, want: "8s true probe failed 1"},
		"lost, unknown peer": {probes: true, unknown: true, want: "8s true"},
		"lost echo":          {probes: true, sent: probe, end: "close", want: "0s true probe failed 1"},
		"abandoned":          {probes: true, end: "close", want: "0s true"},
		"reset":              {probes: true, end: "reset", want: "0s true probe failed 1"},
	} {
		simulateCase(t, name, func(t *testing.T) {
			m, began := idle(t, setup{}), time.Now()
			near, far := pipe(t)
			conn, answer := net.Conn(near), wire.Hello{}
			if io.WriteString(far, c.sent); c.end != "" {
				far.Close()
			}
			if c.end == "reset" {
				conn = resetConn{near}
			}
			if c.probes {
				answer.Probe = wire.ProbeRequired
			}
			if !c.unknown {
				m.addPeer(1, "")
			}
			m.acceptLane(conn, helloFrom(1, wire.ForControl), answer)
			check(t, "outcome", list(time.Since(began), near.isClosed(), m.queued()), c.want)
		})
	}
}

func TestDialerAbandonsALinkIfAnyConnectionFails(t *testing.T) {
	for want, change := range map[string]func(*wire.Hello){
		"down 3 gone=true": func(h *wire.Hello) { h.Peer.Incarnation++ },
		"probe failed 3":   func(h *wire.Hello) { h.Refusal, h.Probe = wire.NotReady, wire.ProbeSuspended },
	} {
		simulate(t, func(t *testing.T) {
			m := idle(t, setup{shards: offering(3)})
			p := m.addPeer(3, answering(t, func(h wire.Hello) wire.Hello {
				answer := helloFrom(3, h.Purpose)
				if answer.Bulk = 3; h.BulkIndex == 1 {
					change(&answer)
				} else if h.BulkIndex == 2 {
					answer.Refusal = wire.Removed // only the first failure counts
				}
				return answer
			}))
			p.last = process(3, 1)
			p.connect()
			pass(0)
			check(t, "outcome", list(m.queued(), memNetworkOf(t).open(), m.Err()), want+" 0 <nil>")
		})
	}
}

func TestRefusalStopsTheNodeOnlyIfItCannotPass(t *testing.T) {
	const never = time.Duration(-1)
	wrong, cloned := refused{why: wire.WrongCluster}, refused{why: wire.Cloned}
	for name, c := range map[string]struct {
		refusals      []*refused // repeat in turn, one per second
		linked, other bool       // some peer has accepted this process; another peer does not refuse it
		stops         time.Duration
		logged        int // in the first 30 s
	}{
		"accepted":        {refusals: []*refused{nil}, stops: never},
		"not ready":       {refusals: []*refused{{why: wire.NotReady}}, stops: never},
		"misplaced":       {refusals: []*refused{{why: wire.Misplaced}}, stops: never},
		"by all":          {refusals: []*refused{&wrong}, stops: 4 * time.Second, logged: 1},
		"by one":          {refusals: []*refused{&wrong}, other: true, stops: never, logged: 3},
		"clone":           {refusals: []*refused{&cloned}, other: true, stops: 4 * time.Second, logged: 1},
		"linked before":   {refusals: []*refused{&cloned}, linked: true, stops: never, logged: 3},
		"intermittent":    {refusals: []*refused{&wrong, nil}, stops: never, logged: 3},
		"changing reason": {refusals: []*refused{&wrong, &cloned}, stops: never, logged: 30},
		"partly by proxy": {refusals: []*refused{{}, {soft: true}}, stops: never, logged: 3},
		"partly by name":  {refusals: []*refused{&wrong, {why: wire.WrongCluster, stale: true}}, stops: never, logged: 3},
		"proxy":           {refusals: []*refused{{soft: true}}, stops: never, logged: 3},
		"brief proxy":     {refusals: []*refused{{soft: true}, {soft: true}, {soft: true}, {soft: true}, nil}, stops: never},
		"outdated name":   {refusals: []*refused{{why: wire.WrongNode, stale: true}}, stops: staleNameMax + time.Second, logged: 3},
		"removed":         {refusals: []*refused{{why: wire.Removed}}, linked: true, other: true, logged: 1},
		"left behind":     {refusals: []*refused{{why: wire.LeftBehind}}, linked: true, other: true, logged: 1},
	} {
		simulateCase(t, name, func(t *testing.T) {
			m := idle(t, setup{})
			p, stops, logged := m.addPeer(3, ""), never, 0
			if m.linked.Store(c.linked); c.other {
				m.addPeer(4, "")
			}
			for second := 0; second < 310 && stops == never; second++ {
				if p.refused(c.refusals[second%len(c.refusals)]); m.stopped() {
					stops = time.Duration(second) * time.Second
				}
				if time.Sleep(time.Second); second < 30 {
					logged = m.logCount("peer rejected this node")
				}
			}
			check(t, "stop and log entries", list(stops, logged), list(c.stops, c.logged))
		})
	}
}

func TestJoinFailsOnlyIfAllPeersKeepRefusing(t *testing.T) {
	wrong, stale := &refused{by: 1, why: wire.WrongCluster}, &refused{by: 3, why: wire.WrongNode, stale: true}
	simulate(t, func(*testing.T) {
		var s shut
		for i, step := range []struct {
			after   time.Duration
			replies []error
			want    string
		}{
			{0, []error{wrong}, ""}, {time.Hour, []error{wrong, io.EOF}, ""}, {0, []error{wrong}, ""},
			{time.Hour, []error{&refused{soft: true}, wrong}, ""}, {0, []error{wrong}, ""}, {refusalMax, []error{wrong}, ""},
			{1, []error{wrong, fmt.Errorf("wrapped: %w", wrong)}, "belongs to a different cluster"},
			{0, []error{wrong, stale}, ""}, {0, []error{stale, wrong}, ""}, {staleNameMax, []error{stale, wrong}, "check --peers"},
		} {
			time.Sleep(step.after)
			checkError(t, fmt.Sprint("step ", i), s.judge(step.replies).OrNil(), step.want)
		}
	})
	for want, r := range map[string]error{
		"node 1: text":                        &refused{by: 1, text: "text"},
		"rejected by node 1":                  &refused{by: 1, why: wire.Removed, text: "text"},
		"rejected by node 2":                  &refused{by: 2, why: wire.LeftBehind, text: "text"},
		"rejected by node 1: not ready":       &refused{by: 1, why: wire.NotReady},
		"rejected by node 1: not ready: text": errors.Unwrap((&refused{by: 1, why: wire.NotReady, text: "text"}).final()),
	} {
		check(t, "text", r, want)
	}
}

func TestRepeatsForgetsOnlyQuietCallersWhenItIsFull(t *testing.T) {
	var r repeats
	began := time.Now()
	due := func(name string, after time.Duration) string {
		return list(r.due(&net.UnixAddr{Name: name}, "reason", began.Add(after)))
	}
	for i := range repeatsMax {
		check(t, "new caller", due(fmt.Sprint(i), time.Duration(min(i, 1))), "1 true")
	}
	check(t, "callers beyond the limit", list(due("a", 1), due("b", 1)), "1 true 0 false")
	check(t, "known caller", list(due("0", refusalAgain), len(r.said)), list("1 true", repeatsMax+1))
	check(t, "after the others were quiet", list(due("b", refusalAgain+1), len(r.said)), "1 true 2")
}
