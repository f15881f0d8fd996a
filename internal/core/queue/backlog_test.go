package queue

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"time"

	"trine/internal/core"
)

const (
	dayMs     = 24 * 3_600_000
	turnQuota = 2048 // what the shard allows
)

// backlogKinds return the attributes of a message that arrives at a time.
var backlogKinds = []struct {
	name       string
	bitsMax    int64 // of memory for each message, in a leader with a snapshot
	attributes func(r *rand.Rand, now core.Stamp) row
}{
	{"plain", 3, func(*rand.Rand, core.Stamp) row { return row{size: 100} }},
	{"same TTL", 4, func(_ *rand.Rand, now core.Stamp) row { return row{size: 100, expires: now + dayMs} }},
	{"sizes", 18, func(r *rand.Rand, _ core.Stamp) row { return row{size: r.Uint32N(1000)} }},
	{"priorities", 13, func(r *rand.Rand, _ core.Stamp) row { return row{size: 100, priority: explicit | priority(r.IntN(5))} }},
	{"TTLs", 36, func(r *rand.Rand, now core.Stamp) row {
		return row{size: 100, expires: now + dayMs + core.Stamp(r.IntN(dayMs))}
	}},
	{"delays", 36, func(r *rand.Rand, now core.Stamp) row {
		return row{size: 100, notBefore: now + dayMs + core.Stamp(r.IntN(dayMs))}
	}},
}

// addRow adds a message without encoding a batch.
func (q *Queue) addRow(stamp core.Stamp, r row) {
	q.state.next++
	q.flush(&run{q.state.next - 1, 1, stamp, r})
}

// backlogOf returns a leader with messages that have arrived at 200,000 per second, and the time after that.
func backlogOf(messages int, attributes func(*rand.Rand, core.Stamp) row) (*Queue, core.Now) {
	q, r, now := led(quorumSettings), rand.New(rand.NewPCG(1, 1)), core.Now{Mono: 1}
	for i := range messages {
		now.Wall = core.Stamp(1000 + i/200)
		q.addRow(now.Wall, attributes(r, now.Wall))
	}
	return q, now
}

func TestBacklogsAreCompactAndCounted(t *testing.T) {
	const messages = 1 << 18
	for _, kind := range backlogKinds {
		before := heap()
		q, now := backlogOf(messages, kind.attributes)
		snapshot := q.Snapshot()
		used, counted := heap()-before, int64(q.Bytes())
		if used*8 > kind.bitsMax*messages || counted > used || counted < used/3 {
			t.Errorf("%s: %d bytes are used and %d counted, want at most %d", kind.name, used, counted, kind.bitsMax*messages/8)
		}
		successor := snapshot.Restore(q.set)
		successor.Lead(now)
		if added := successor.lead.memory(); added > messages/100 {
			t.Errorf("%s: a new leader has built %d bytes of state", kind.name, added)
		}
		runtime.KeepAlive(q)
	}
}

func TestFewOldMessagesDoNotKeepTheirBlocks(t *testing.T) {
	const blocks = 2 * repacksMax
	q, _ := backlogOf(blocks*blockSize, func(r *rand.Rand, _ core.Stamp) row { return row{size: r.Uint32N(1 << 20)} })
	d, full := &driver{Queue: q, t: t}, q.state.table.packedBytes
	d.Follow()
	settle := func(from, to core.Offset) {
		var f facts
		for b := range core.Offset(blocks) {
			f.settle(Accepted, b*blockSize+from, b*blockSize+to)
		}
		d.apply(entryOf(&f))
	}
	settle(10, blockSize-1)
	shrunk := slices.DeleteFunc(slices.Clone(q.state.table.blocks), func(b block) bool { return b.packed == nil || b.sparse() })
	equal(t, "blocks that one entry has shrunk", len(shrunk), repacksMax)
	settle(0, 0)
	d.Rest()
	audit(t, q)
	if left := q.state.table.packedBytes; left > full/50 {
		t.Errorf("%d of %d bytes are left", left, full)
	}
}

func TestStateShrinksWhileMessagesLeaveOutOfOrder(t *testing.T) {
	const messages, passes = 32*blockSize - 1, 10
	q, _ := backlogOf(messages, func(r *rand.Rand, now core.Stamp) row {
		return row{size: r.Uint32N(100), priority: explicit | priority(r.IntN(10)), expires: now + dayMs + core.Stamp(r.IntN(dayMs))}
	})
	d := &driver{Queue: q, t: t}
	d.Follow()
	d.Rest()
	full := q.Bytes()
	for pass, percentMax := range []int{110, 110, 110, 90, 90, 90, 70} {
		for base := 0; base < messages; base += blockSize {
			var f facts
			for o := base + pass; o < min(base+blockSize, messages); o += passes {
				f.settle(Accepted, core.Offset(o), core.Offset(o))
			}
			d.apply(entryOf(&f))
		}
		if percent := 100 * q.Bytes() / full; percent > percentMax {
			t.Errorf("after pass %d, the state has %d%% of its size, want at most %d%%", pass+1, percent, percentMax)
		}
	}
}

func TestPackedRowsKeepTheirValues(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for width := range 63 {
		var live ranges
		var tb table
		want := map[core.Offset]row{}
		value := func() core.Stamp { return oneOf(r, 0, core.Stamp(width%2), 1<<62-core.Stamp(r.Int64N(1<<width))) }
		for from := core.Offset(blockSize - 150); from < blockSize+150; from += core.Offset(r.IntN(2)) {
			x := row{expires: value(), notBefore: core.Stamp(width % 3), size: r.Uint32() >> (32 - min(width, 32)), priority: priority(r.IntN(1 + width))}
			to := from + core.Offset(r.IntN(1+width%4))
			live.add(from, to)
			tb.append(&live, from, to, x)
			for ; from <= to; from++ {
				want[from] = x
			}
			if chance(r, 50) {
				tb.rest(&live)
			}
		}
		for o, x := range want {
			for f := range startField {
				if got := tb.get(f, o); got != x.get(f, 0) {
					t.Fatalf("width %d: field %d of offset %d is %d, want %+v", width, f, o, got, x)
				}
			}
		}
	}
}

// longQueue compares a leader with several blocks and limited turns with a list of its messages.
type longQueue struct {
	*driver
	r    *rand.Rand
	rows []row
	gone []bool
}

// drain takes limited turns until nothing is left to do, and completes all dead letters.
func (d *longQueue) drain() (delivered, deadLettered []core.Offset) {
	for busy := true; busy; d.commit() {
		d.LimitWork(50)
		quota, renewal := int(d.lead.quota), int(d.lead.work) // a renewal of the window counts toward the next turn
		if renewal > lookaheadBlocksMax*(blockSize/rowsPerWork+1) {
			d.t.Fatalf("a renewal of the window has done %d units of work", renewal)
		}
		out := d.turn()
		if out.Work > max(quota+3*blockSize/rowsPerWork, renewal) {
			d.t.Fatalf("a turn has done %d units of work, with a limit of %d", out.Work, quota)
		}
		for _, l := range out.Lends {
			delivered = append(delivered, l.Offset)
		}
		for _, f := range out.Forwards {
			deadLettered = append(deadLettered, f.Offset)
			d.Forwarded(f.Offset, nil)
		}
		busy = out.Unfinished || out.Propose != nil || len(out.Forwards) > 0
	}
	return delivered, deadLettered
}

// ready returns the model's ready messages, ordered by a key and then by offset.
func (d *longQueue) ready(key func(row) int64) (all []core.Offset) {
	for o, x := range d.rows {
		if !d.gone[o] && x.notBefore <= d.now.Wall {
			all = append(all, core.Offset(o))
		}
	}
	slices.SortFunc(all, func(a, b core.Offset) int {
		return cmp.Or(cmp.Compare(key(d.rows[a]), key(d.rows[b])), cmp.Compare(a, b))
	})
	return all
}

func (d *longQueue) expectRemoved(what string, got, want []core.Offset) {
	d.t.Helper()
	equal(d.t, what, got, want)
	for _, o := range got {
		d.gone[o] = true
	}
}

func (d *longQueue) grow(n int) {
	r, levels := d.r, oneOf(d.r, 1, 3, 40)
	for range n {
		x := row{size: r.Uint32N(300), priority: explicit | priority(r.IntN(levels))}
		if deadline := d.now.Wall + 1 + core.Stamp(r.IntN(200)); chance(r, 3) {
			x.expires = deadline
		} else if chance(r, 8) {
			x.notBefore = deadline
		}
		d.addRow(d.now.Wall, x)
		d.rows, d.gone = append(d.rows, x), append(d.gone, false)
	}
}

func (d *longQueue) round() {
	d.grow(d.r.IntN(1500))
	switch d.r.IntN(4) {
	case 0:
		d.failOver(nil)
	case 1:
		d.change(func(s *core.QueueSettings) {
			s.StrictPriorities, s.Priorities = chance(d.r, 2), oneOf[uint8](d.r, 0, 2, 255)
		})
	case 2:
		d.Rest()
	}
	d.pass(d.r.Int64N(60))
	_, expired := d.drain()
	d.expectRemoved("expired messages", expired, slices.DeleteFunc(d.ready(func(x row) int64 { return int64(x.expires) }),
		func(o core.Offset) bool { return d.rows[o].expires == 0 || d.rows[o].expires > d.now.Wall }))

	order := d.ready(func(x row) int64 { return -int64(d.lane(x.priority)) })
	n := d.r.IntN(len(order) / 3)
	d.attach(1, core.Attach{Messages: int32(n), Bytes: 1 << 40, Settled: true})
	delivered, _ := d.drain()
	d.expectRemoved("delivered messages", delivered, order[:n])

	dropped, bytes := d.r.IntN(300), int64(0)
	for dropped > 0 && d.rows[order[n+dropped-1]].size == 0 {
		dropped--
	}
	for _, o := range order[n+dropped:] {
		bytes += int64(d.rows[o].size)
	}
	d.change(func(s *core.QueueSettings) { s.BytesMax = bytes })
	_, excess := d.drain()
	d.expectRemoved("dropped messages", excess, order[n:n+dropped])
	d.change(func(s *core.QueueSettings) { s.BytesMax = 0 })
	equal(d.t, "bytes", d.Inspect().Bytes, bytes)
	d.Upcoming(nil, 10)
	d.turn()
	d.commit()
	audit(d.t, d.Queue)
}

func TestLongQueueAgreesWithAModel(t *testing.T) {
	for seed := range uint64(4) {
		set := withDefaults(core.QueueSettings{Priorities: 9, DropHead: true, ForwardTo: []byte("x")})
		d := &longQueue{driver: newDriver(t, set, 0), r: rand.New(rand.NewPCG(seed, 0))}
		for range 5 {
			d.grow(blockSize)
		}
		snapshot, want := d.Snapshot(), d.encodeLists()
		during := make(chan []byte, 1)
		go func() { during <- snapshot.Restore(set).encodeLists() }()
		for range 10 {
			d.round()
		}
		equal(t, "purged messages", d.Purge(), len(d.ready(func(row) int64 { return 0 })))
		d.drain()
		audit(t, d.Queue)
		equal(t, "the snapshot is unchanged", slices.Equal(<-during, want) && slices.Equal(snapshot.Restore(set).encodeLists(), want), true)
		equal(t, "messages that the snapshot keeps", snapshot.Reclaim(d.Next()).Keep, []core.OffsetRange{between(0, 5*blockSize-1)})
	}
}

func TestQueueTTLExpiresUnsortedMessages(t *testing.T) {
	d := newDriver(t, withDefaults(core.QueueSettings{TTLMs: 100, Priorities: 1}), 0)
	for i := range 1000 {
		d.addRow(d.now.Wall-core.Stamp(1-i/500), row{priority: priority(i % 2)})
	}
	d.failOver(nil)
	d.has(0, "ready 1000")
	d.wakesIn(99)
	d.has(99, "ready 500, expired 500")
	equal(t, "upcoming messages", d.Upcoming(nil, 2), []int{501, 503})
	d.has(1, "expired 1000")
}

func TestNewLeaderResumesReturnedMessagesInSeveralTurns(t *testing.T) {
	const messages = 2000
	d := &longQueue{driver: newDriver(t, quorumSettings, messages+1)}
	d.consume(1, messages)
	d.want(0, messages)
	var ready, retried []core.Offset
	for o := core.Offset(messages - 1); o > 0; o -= 2 {
		d.settle(1, core.Verdict{From: o, To: o, Outcome: core.Return})
		d.retryAt(1, o-1, d.now.Wall+100)
		ready, retried = append(ready, o), append(retried, o-1)
	}
	d.advance(0)
	d.failOver(nil)
	equal(t, "retries that Lead has scheduled", d.Delayed(), sortAtOnceMax/2)
	d.change(func(s *core.QueueSettings) { s.StrictPriorities = false })
	d.consume(1, -1)
	delivered, _ := d.drain()
	equal(t, "first deliveries", delivered, append(ready, messages))
	audit(t, d.Queue)
	d.pass(100)
	delivered, _ = d.drain()
	equal(t, "retries", delivered, retried)
}

// The summaries include the past deadlines of settled messages, so each block is due without an expired message.
func TestReadingSparseBlocksCountsAsWork(t *testing.T) {
	d := newDriver(t, plain, 0)
	for b := range core.Offset(10) {
		d.state.next = b * blockSize
		d.publish(core.Record{Expires: 1001}, core.Record{Expires: 9000})
	}
	for b := range core.Offset(10) {
		d.Missing(b * blockSize)
	}
	d.advance(0)
	d.pass(1)
	d.LimitWork(5)
	equal(t, "unfinished", d.turn().Unfinished, true)
	d.has(0, "ready 10, missing 10")
	d.wakesIn(7999)
}

func TestOrderOfDeadLettersNeedsBoundedMemory(t *testing.T) {
	var l leader
	const messages = orderedForwardsMax + 2
	for o := core.Offset(messages); o > 0; o-- {
		l.pushForward(forward{between(2*o, 2*o), core.ForwardExpired})
	}
	equal(t, "ordered ranges", l.forwards.len(), orderedForwardsMax)
	var order []core.Offset
	for l.nextForward() != nil {
		order = append(order, l.forwards.pop().From)
	}
	equal(t, "last messages", order[messages-4:], []int{8, 6, 2, 4})
}

var benchmarkMessages = flag.Int("backlog", 1_000_000, "messages for BenchmarkTakeover")

// BenchmarkTakeover measures the steps of a new leader with a backlog, in milliseconds.
func BenchmarkTakeover(b *testing.B) {
	for _, kind := range backlogKinds {
		b.Run(kind.name, func(b *testing.B) {
			before := heap()
			q, now := backlogOf(*benchmarkMessages, kind.attributes)
			memory := heap() - before
			for b.Loop() {
				benchTakeover(b, q, now)
			}
			b.ReportMetric(float64(memory)/float64(*benchmarkMessages), "B/message")
		})
	}
}

func benchTakeover(b *testing.B, q *Queue, now core.Now) {
	var (
		snapshot *Snapshot
		data     []byte
		out      Effects
		longest  time.Duration
	)
	measure := func(name string, fn func()) {
		start := time.Now()
		fn()
		b.ReportMetric(time.Since(start).Seconds()*1000, name)
	}
	turns := func() {
		for busy := true; busy; busy = out.Unfinished || out.Propose != nil {
			start := time.Now()
			q.LimitWork(turnQuota)
			q.Turn(now, &out)
			if out.Propose != nil {
				equal(b, "error", q.Apply(&core.Entry{Kind: core.EntryQueue, Data: out.Propose}), nil)
			}
			longest = max(longest, time.Since(start))
		}
	}
	measure("snapshot", func() { snapshot = q.Snapshot() })
	measure("encode", func() { data = snapshot.Encode() })
	measure("decode", func() { q, _ = Decode(data, q.set) })
	measure("lead", func() { q.Lead(now) })
	q.Attach(consumerOn(1), 1, &core.Attach{Messages: 100}, nil)
	measure("deliver", turns)
	now.Wall += dayMs + dayMs/100
	measure("expire", turns)
	measure("purge", func() { q.Purge(); turns() })
	b.ReportMetric(longest.Seconds()*1000, "longest-turn")
}
