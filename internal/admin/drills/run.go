package drills

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

// pace is how fast and for how long the test stream is loaded.
type pace struct {
	every  time.Duration // a message
	before time.Duration // the fault
	after  time.Duration
	ready  time.Duration // at most, until the test stream is
	stop   time.Duration // at most, until the operator has stopped a node
	back   time.Duration // at most, until everything can be read back
}

var usual = pace{every: 10 * time.Millisecond, before: 10 * time.Second, after: 20 * time.Second, ready: 30 * time.Second,
	stop: 5 * time.Minute, back: 10 * time.Minute}

// Bounds of one drill.
const (
	stepFor    = 50 * time.Millisecond // between looks at the cluster
	openMax    = 1000                  // messages that wait for their outcome: then no more are sent
	samplesMax = 60
	stuckFor   = 5 * time.Second // after which the operator is told that a node is waited for
	askMax     = 10 * time.Second
)

// run is one drill that this node carries out.
type run struct {
	*Drills
	id     string
	policy core.Policy
	at     []core.NodeID
	began  time.Time
	ctx    context.Context
	cancel context.CancelFunc

	state  sync.Mutex // guards what follows
	drill  Drill
	sent   []message
	open   int // of sent
	oldest int // of sent that may be open
	second time.Time
	worst  time.Duration // in that second
	broken time.Time     // when the fault began
	gone   bool          // nobody wants to know
}

type message struct {
	at    time.Time
	ended bool
	acked bool
}

// Appended is told what became of one message.
func (r *run) Appended(token uint64, _ core.Appended, err error) {
	r.state.Lock()
	defer r.state.Unlock()
	m := &r.sent[token]
	m.ended, m.acked = true, err == nil || core.KindOf(err) == core.Duplicate
	if r.open--; m.acked {
		r.drill.Acknowledged++
	} else {
		r.drill.Unknown++
	}
	r.waited(uptime.Since(m.at))
}

// waited notes how long a message had to wait. Lock held.
func (r *run) waited(d time.Duration) {
	r.worst = max(r.worst, d)
	r.drill.GapMs = max(r.drill.GapMs, d.Milliseconds())
}

// snapshot gives the drill as it is now.
func (r *run) snapshot() *Drill {
	r.state.Lock()
	defer r.state.Unlock()
	r.sample(uptime.Now())
	one := r.drill
	one.Samples = slices.Clone(one.Samples)
	return &one
}

// sample ends a second, in which those count too that wait yet. Lock held.
func (r *run) sample(now time.Time) {
	if r.second.IsZero() || r.drill.State != Running {
		return
	}
	for r.oldest < len(r.sent) && r.sent[r.oldest].ended {
		r.oldest++
	}
	if r.oldest < len(r.sent) {
		r.waited(now.Sub(r.sent[r.oldest].at))
	}
	if now.Sub(r.second) < time.Second {
		return
	}
	s := append(r.drill.Samples, r.worst.Milliseconds())
	r.drill.Samples, r.second, r.worst = s[max(0, len(s)-samplesMax):], now, 0
}

func (r *run) next(what string) {
	r.state.Lock()
	r.drill.Next = what
	r.state.Unlock()
}

func (r *run) forget() {
	r.state.Lock()
	r.gone = true
	r.state.Unlock()
	r.cancel()
}

// carryOut is the drill from its begin to its end.
func (r *run) carryOut() {
	defer r.cancel()
	err := r.ready()
	if err == nil {
		err = r.load()
	}
	found := map[int]int{}
	if err == nil {
		found, err = r.readBack()
	}
	if r.end.Err() == nil {
		r.judge(found, err)
		r.settle()
	}
	r.mu.Lock()
	r.now = nil
	r.mu.Unlock()
}

// until looks again and again, at most for so long.
func (r *run) until(most time.Duration, is func() bool) bool {
	for end := uptime.Now().Add(most); !is(); {
		if ctxtime.Sleep(r.ctx, stepFor) != nil || uptime.Now().After(end) {
			return false
		}
	}
	return true
}

// stream gives the test stream as the catalog has it; an empty one where it is gone.
func (r *run) stream() *core.Stream {
	return cmp.Or(r.core.Streams().Lookup(prefix+r.id), &core.Stream{})
}

// ready waits until the test stream is led where it shall be, and its living copies have everything.
func (r *run) ready() error {
	alive := 0
	for _, n := range r.core.Cluster().Nodes() {
		if n.Reachable() && slices.Contains(r.at, n.Node) {
			alive++
		}
	}
	if !r.until(r.pace.ready, func() bool { s := r.stream(); return s.Leader == r.at[0] && s.InSyncCount() >= alive }) {
		return fmt.Errorf("the test queue was not ready within %v: expected node %d as leader and %d in-sync replicas", r.pace.ready, r.at[0], alive)
	}
	return nil
}

// load sends messages while the fault comes, and waits for their outcomes.
func (r *run) load() error {
	ctx, cancel := context.WithCancel(r.ctx)
	var sender sync.WaitGroup
	sender.Go(func() { r.send(ctx, r.stream().ID) }) // ends with ctx; waited for below
	r.pause(r.pace.before)
	err := r.fault()
	if err == nil {
		r.pause(r.pace.after)
	}
	cancel()
	sender.Wait()
	r.until(time.Minute, func() bool { // each is told its outcome after half a minute at the latest
		r.look()
		return !r.waits()
	})
	return cmp.Or(err, r.ctx.Err())
}

func (r *run) pause(d time.Duration) {
	for end := uptime.Now().Add(d); uptime.Now().Before(end) && r.ctx.Err() == nil; time.Sleep(stepFor) {
		r.look()
	}
}

func (r *run) send(ctx context.Context, id core.StreamID) {
	tick := time.NewTicker(r.pace.every)
	defer tick.Stop()
	r.state.Lock()
	r.second = uptime.Now()
	r.state.Unlock()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		r.state.Lock()
		n := len(r.sent)
		if r.open >= openMax {
			r.state.Unlock()
			continue
		}
		r.sent = append(r.sent, message{at: uptime.Now()})
		r.open++
		r.state.Unlock()
		r.core.Log().Append([]core.Append{{Stream: id, Origin: core.OriginClient, Ack: core.AckCommit, To: r, Token: uint64(n),
			Records: []core.Record{{Stamp: -1, Value: fmt.Append(nil, n)}}}})
	}
}

// fault has another node lead, or waits until the operator has stopped the one that does.
func (r *run) fault() error {
	mark := func() {
		r.state.Lock()
		r.broken = uptime.Now()
		r.state.Unlock()
	}
	target := r.at[0]
	if r.drill.Fault == Handover {
		to := slices.Concat(r.at[1:2], r.at[:1], r.at[2:])
		mark()
		ctx, cancel := context.WithTimeout(r.ctx, askMax)
		defer cancel()
		if err := front.AwaitDone(ctx, func(done func(error)) { r.core.Cluster().Move(prefix+r.id, to, done) }); err != nil {
			return fmt.Errorf("transfer leadership to node %d: %w", to[0], err)
		}
		if !r.until(r.pace.ready, func() bool { return r.stream().Leader == to[0] }) {
			return fmt.Errorf("node %d did not take over within %v", to[0], r.pace.ready)
		}
		return nil
	}
	before := r.node(target)
	r.next(fmt.Sprintf("Stop node %d now, for example with systemctl stop trine, or power it off.", target))
	defer r.next("")
	if !r.until(r.pace.stop, func() bool {
		r.snapshot()
		n := r.node(target)
		return !n.Reachable() || n.Leaving || n.Incarnation != before.Incarnation
	}) {
		return fmt.Errorf("node %d was not stopped within %v", target, r.pace.stop)
	}
	mark()
	return nil
}

// look takes samples, and tells the operator where messages wait for a node.
func (r *run) look() {
	if r.snapshot().GapMs > stuckFor.Milliseconds() {
		r.remind()
	}
}

// waits says whether some message has no outcome yet.
func (r *run) waits() bool {
	r.state.Lock()
	defer r.state.Unlock()
	return r.open > 0
}

// remind says that the node that was stopped is waited for, where it is.
func (r *run) remind() {
	if n := r.node(r.at[0]); !n.Reachable() {
		r.next(fmt.Sprintf("Restart node %d. The test queue is unavailable until it is back.", r.at[0]))
	} else {
		r.next("")
	}
}

func (r *run) node(id core.NodeID) (is core.NodeInfo) {
	for _, n := range r.core.Cluster().Nodes() {
		if n.Node == id {
			is = n
		}
	}
	return is
}
