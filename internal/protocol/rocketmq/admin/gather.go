package admin

import (
	"slices"
	"sync"

	"trine/internal/core"
)

// A queue whose leader is down may answer nobody for long, and tools wait for 5 s: what does not answer in
// its time is left out, so that they see the rest. Who is not there is not waited for twice.

const (
	awayWait = 300 * core.Millisecond // for queues without a living leader: the next one may be on its way
	slowWait = 2 * core.Second        // for others
	fullWait = 4 * core.Second        // where something is changed
)

// silent are streams that were waited for in vain, as they were then: a new leader makes another of each.
type silent struct {
	mu sync.Mutex
	at map[core.StreamID]*core.Stream
}

func (x *silent) has(st *core.Stream) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.at[st.ID] == st
}

func (x *silent) add(st *core.Stream) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.at == nil {
		x.at = map[core.StreamID]*core.Stream{}
	}
	x.at[st.ID] = st
}

// errSilent is why a queue is left out.
var errSilent = &core.Error{Op: "query queue", Kind: core.NoLeader}

// gathering are questions about streams that are asked at once.
type gathering struct {
	s      *Service
	sts    []*core.Stream // nil: there is none
	missed func(i int)    // nobody answers for this one
	done   func()         // once, from any goroutine

	mu   sync.Mutex
	told []bool
	left int
}

// gather asks about each stream. ask has its answer taken by calling answer, and everything that is called has
// the others wait. all: none is given up early.
func (s *Service) gather(sts []*core.Stream, all bool, ask func(i int, answer func(take func())), missed func(i int), done func()) {
	g := &gathering{s: s, sts: sts, missed: missed, done: done, told: make([]bool, len(sts)+1), left: len(sts) + 1}
	for i, st := range sts {
		if st == nil || !all && s.silent.has(st) && s.leaderless(st) {
			g.answer(i, func() { missed(i) })
			continue
		}
		ask(i, func(take func()) { g.answer(i, take) })
	}
	wait := fullWait
	if !all {
		wait = slowWait
		s.node.After(awayWait, func(core.Now) { g.giveUp(s.leaderless) })
	}
	back := func() { g.answer(len(sts), func() {}) } // done is not called before gather returned
	s.node.After(wait, func(core.Now) {
		g.giveUp(func(*core.Stream) bool { return true })
		back()
	})
	s.core.Cluster().Sync(func(error) { back() })
}

func (g *gathering) answer(i int, take func()) {
	g.mu.Lock()
	if g.told[i] {
		g.mu.Unlock()
		return
	}
	g.told[i] = true
	take()
	g.left--
	last := g.left == 0
	g.mu.Unlock()
	if last {
		g.done()
	}
}

// giveUp waits no longer for some of the streams.
func (g *gathering) giveUp(of func(*core.Stream) bool) {
	for i, st := range g.sts {
		if st == nil || !of(st) {
			continue
		}
		g.answer(i, func() {
			g.missed(i)
			if g.s.leaderless(st) {
				g.s.silent.add(st)
			}
		})
	}
}

// leaderless says whether nobody who lives leads a stream.
func (s *Service) leaderless(st *core.Stream) bool {
	return !slices.ContainsFunc(s.core.Cluster().Nodes(), func(n core.NodeInfo) bool {
		return n.Node == st.Leader && n.Reachable()
	})
}
