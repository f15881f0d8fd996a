package driver

import (
	"cmp"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/txn"
)

// A transaction hangs in a stream where no coordinator knows of it: a marker was lost with an unclean election, or the
// topic was no longer there under its name when markers were written. Nobody would ever end it, and readers of
// committed messages would wait for ever. So the stream's leader looks for transactions that are open for longer than
// any may be, asks all coordinators, and rolls back what none of them knows.

const (
	hangingSlack = 5 * core.Minute // beyond the longest timeout
	looks        = 4               // for each transaction, until coordinators are asked
	lookParts    = 500             // streams at a time
)

// oldest is the first open transaction of a stream, and since when it is known to be open.
type oldest struct {
	at    core.Offset
	since core.Time
}

// Watch begins to look for hanging transactions, again and again.
func (d *Desk) Watch() { d.cfg.Later(d.cfg.Now().Mono+d.hanging()/looks, d.look) }

// hanging is how long a transaction is open until coordinators are asked for it.
func (d *Desk) hanging() core.Time {
	return cmp.Or(d.cfg.HangingAfter, d.cfg.Txn.Timeout()+hangingSlack)
}

// look asks the streams that this node leads where their first open transaction is.
func (d *Desk) look() {
	self, known := d.cfg.Core.Self().Node, map[core.StreamID]oldest{}
	var led []*core.Stream
	if d.cfg.Partitions() > 0 {
		for _, s := range d.cfg.Core.Streams().List("") {
			if s.Leader == self && s.Queue == nil && s.Role == core.RoleOwn {
				led = append(led, s)
			}
		}
	}
	d.lookAt(led, known, func() {
		d.known = known
		d.Watch()
	})
}

func (d *Desk) lookAt(led []*core.Stream, known map[core.StreamID]oldest, done func()) {
	if len(led) == 0 {
		done()
		return
	}
	part := led[:min(len(led), lookParts)]
	read := core.Read{Here: true}
	for _, s := range part {
		read.Parts = append(read.Parts, core.ReadPart{Stream: s.ID, From: math.MaxInt64}) // no more than where it stands
	}
	d.cfg.Core.Log().Read(read, func(as []core.ReadAnswer) {
		d.cfg.Later(0, func() {
			now := d.cfg.Now().Mono
			var late []*core.Stream
			for i, a := range as {
				if core.KindOf(a.Err) != core.OutOfRange || a.Stable >= a.Committed {
					continue
				}
				o := oldest{a.Stable, now}
				if had, is := d.known[part[i].ID]; is && had.at == o.at {
					o = had
				}
				if known[part[i].ID] = o; now-o.since >= d.hanging() {
					late = append(late, part[i])
				}
			}
			d.suspect(late, known, func() { d.lookAt(led[len(part):], known, done) })
		})
	})
}

// suspect looks at one stream after another whose first transaction is open for too long.
func (d *Desk) suspect(late []*core.Stream, known map[core.StreamID]oldest, done func()) {
	if len(late) == 0 {
		done()
		return
	}
	s, next := late[0], func() { d.suspect(late[1:], known, done) }
	d.cfg.Core.Log().Survey(core.SurveyAsk{Stream: s.ID, Producers: true, Here: true}, func(about core.Survey, err error) {
		d.cfg.Later(0, func() {
			i := slices.IndexFunc(about.Producers, func(p core.ProducerState) bool { return p.Open == known[s.ID].at })
			if err != nil || i < 0 {
				next()
				return
			}
			p := about.Producers[i]
			d.whose(s, &p, func(unknown bool) {
				if unknown {
					d.rollBack(s, &p, func(int16) {})
				}
				next()
			})
		})
	})
}

// whose asks all coordinators for a producer's transactions. unknown: each has answered, and none has one that
// may still end this one.
func (d *Desk) whose(s *core.Stream, p *core.ProducerState, then func(unknown bool)) {
	at, named := d.cfg.Name(s)
	var ask func(i int32)
	ask = func(i int32) {
		if i == d.cfg.Partitions() {
			then(true)
			return
		}
		d.ofProducer(i, p.Producer, func(all []txn.Description, ok bool) {
			for _, t := range all {
				open := t.State == txn.Ongoing || t.State == txn.PrepareCommit || t.State == txn.PrepareAbort
				if open && (named && slices.Contains(t.Partitions, at) || !named && int32(t.Epoch) <= p.Epoch+1) {
					ok = false
				}
			}
			if !ok {
				then(false)
				return
			}
			ask(i + 1)
		})
	}
	ask(0)
}

// ofProducer asks one coordinator, wherever it is, for a producer's transactions.
func (d *Desk) ofProducer(partition int32, producer int64, then func(all []txn.Description, ok bool)) {
	list := &txn.List{Producers: []int64{producer}, OverMs: -1}
	if c := d.hosts.Get(partition); c != nil {
		c.Ask(txn.About("", list), func(a any) {
			all, ok := a.([]txn.Description)
			then(all, ok)
		})
		return
	}
	s := d.cfg.State(partition)
	if s == nil {
		then(nil, false)
		return
	}
	q := kmsg.NewPtrListTransactionsRequest()
	q.ProducerIDFilters = list.Producers
	d.cfg.Core.Log().Ask(core.Question{Stream: s.ID, Body: question(q)}, func(b []byte, err error) {
		var a kmsg.DescribeTransactionsResponse
		ok := err == nil && a.ReadFrom(b) == nil
		var all []txn.Description
		for i := 0; ok && i < len(a.TransactionStates); i++ {
			t := &a.TransactionStates[i]
			one := txn.Description{ID: t.TransactionalID, Producer: t.ProducerID, Epoch: t.ProducerEpoch}
			one.State, ok = txn.StateOf(t.State)
			for _, topic := range t.Topics {
				for _, p := range topic.Partitions {
					one.Partitions = append(one.Partitions, txn.Partition{Topic: topic.Topic, Index: p})
				}
			}
			all = append(all, one)
		}
		d.cfg.Later(0, func() { then(all, ok) })
	})
}

// list answers ofProducer on the node of the coordinator: with more than Kafka's answer to the same request says.
func (d *Desk) list(s *core.Stream, q *kmsg.ListTransactionsRequest, done func([]byte, error)) {
	for _, c := range d.hosts.All() {
		if of := d.cfg.State(c.Partition()); of == nil || of.ID != s.ID {
			continue
		}
		c.Ask(txn.About("", &txn.List{Producers: q.ProducerIDFilters, OverMs: -1}), func(what any) {
			all, ok := what.([]txn.Description)
			if !ok {
				done(nil, host.ErrLoading)
				return
			}
			a := kmsg.NewPtrDescribeTransactionsResponse()
			for i := range all {
				a.TransactionStates = append(a.TransactionStates, Shown(&all[i]))
			}
			done(a.AppendTo(nil), nil)
		})
		return
	}
	done(nil, host.ErrElsewhere)
}

// Shown is a transaction as Kafka's clients are told of it.
func Shown(d *txn.Description) kmsg.DescribeTransactionsResponseTransactionState {
	s := kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: d.ID, State: d.State.String(),
		TimeoutMillis: d.TimeoutMs, StartTimestamp: int64(d.Started), ProducerID: d.Producer, ProducerEpoch: d.Epoch}
	for _, p := range d.Partitions {
		if n := len(s.Topics); n == 0 || s.Topics[n-1].Topic != p.Topic {
			s.Topics = append(s.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: p.Topic})
		}
		t := &s.Topics[len(s.Topics)-1]
		t.Partitions = append(t.Partitions, p.Index)
	}
	return s
}

// rollBack ends a transaction that no coordinator will end, unless it has ended meanwhile. done receives the error code.
func (d *Desk) rollBack(s *core.Stream, p *core.ProducerState, done func(code int16)) {
	d.cfg.Logger.Warn("aborting hanging transaction that has no coordinator state", "stream", s.Name, "producer", p.Producer,
		"epoch", p.Epoch, "offset", p.Open)
	m := &Marker{Producer: p.Producer, Epoch: int16(p.Epoch), Coordinator: max(p.Coordinator, 0),
		Append: core.TxnAppend{Begin: true, Marker: p.Marker}}
	told := func(what txn.Marked) {
		if what.Code != errcode.None && what.Code != errcode.ConcurrentTransactions {
			d.cfg.Logger.Warn("failed to abort hanging transaction", "stream", s.Name, "producer", p.Producer, "code", what.Code)
		}
		done(what.Code)
	}
	if at, named := d.cfg.Name(s); !named || !d.cfg.Groups(at, m, told) {
		d.cfg.Core.Log().Append([]core.Append{d.marker(s, m, marking(func(_ int, what txn.Marked) { told(what) }), 0)})
	}
}
