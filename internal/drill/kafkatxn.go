package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// txnLoad writes transactions, and reads only what was committed.
//
//	producers ── transactions over all three ─▶ a, b, c ─▶ reader
//	feeder ─▶ in ─▶ a group's members, each batch and its offsets in one transaction ─▶ out ─▶ reader
//
// Some transactions are aborted, and some producers leave without a word: the next one with the same
// transactional id has to abort what they began. Some requests arrive a second time.
type txnLoad struct {
	kafkaLoad // its client feeds the input
	admin     *kadm.Client
	ids       [txnProducers]string // transactional ids, one with a coordinator on each node
	group     string               // its coordinator is the node that is broken
	fed       *Ledger              // what went in and came out, by the group
	copying   context.Context
	stop      context.CancelFunc // ends the group's members and the reader
	running   sync.WaitGroup     // these
	replays   replayer
	mu        sync.Mutex
	began     []transaction
	input     []Got
	committed map[string]int64
	hanging   int
	in, out   string
	topics    []string
}

const (
	txnProducers = 3
	txnMembers   = 2
	txnTimeout   = 10 * time.Second // until an open transaction is aborted
	txnEndMax    = 20 * time.Second // until a client is given up
	// Until a member is forgotten that could not say that it leaves: by KIP-848 45 s after its coordinator changed last,
	// which it does once more when a node that was broken leads again.
	txnGhost = 75 * time.Second
)

func (k *txnLoad) prepare(ctx context.Context, p *plan) error {
	k.acks, k.idempotent = "all", true
	k.p, k.fed, k.replays.dialTimeout = p, NewLedger(p.id+"-in"), p.dialTimeout
	if k.fed.log = p.ledger.log; p.consumers {
		k.fed.Readers(liveConsumer)
	}
	name := "drill-" + p.id
	k.in, k.out, k.group = name+"-in", name+"-out", name
	k.topics = []string{name + "-a", name + "-b", name + "-c"}
	k.topic = k.in
	if err := k.startProducer(); err != nil {
		return err
	}
	asking, err := kgo.NewClient(k.options()...)
	if err != nil {
		return err
	}
	k.admin = kadm.NewClient(asking)
	k.onClose(k.admin.Close)
	k.onClose(k.halt)
	for _, w := range k.streams() {
		if err := k.create(ctx, w.Part, w.Leader); err != nil {
			return err
		}
		if err := p.cluster.Lead(ctx, w.Part, w.Leader); err != nil {
			return err
		}
	}
	for i := range k.ids {
		if k.ids[i], err = k.at(ctx, fmt.Sprintf("%s-%d", name, i), 1, i+1); err != nil {
			return err
		}
	}
	if k.group, err = k.at(ctx, name, 0, p.target); err != nil {
		return err
	}
	if err := p.cluster.Healthy(ctx, k.wants()); err != nil {
		return err
	}
	return k.c.ProduceSync(ctx, &kgo.Record{Value: []byte("warm up")}).FirstErr()
}

// streams gives the topics: what is written to a transaction's first topic, and the group's, is led by the node
// that is broken, the rest by the others.
func (k *txnLoad) streams() (all []Want) {
	for i, t := range k.topics {
		w := Want{Part: t, Copies: k.p.replicas}
		if k.p.leader > 0 {
			w.Leader = (k.p.leader-1+i)%k.p.topology.dataNodes() + 1
		}
		all = append(all, w)
	}
	return append(all, Want{Part: k.in, Copies: k.p.replicas, Leader: k.p.leader},
		Want{Part: k.out, Copies: k.p.replicas, Leader: k.p.leader})
}

// patient is a producer whose client goes on asking while no node is there: begun anew, it would leave a member
// behind that the group waits for.
func (k *txnLoad) patient() []kgo.Opt {
	return append(k.producer(), kgo.RequestRetries(int(txnEndMax/backOffMax)), kgo.Dialer(k.replays.dial))
}

func (k *txnLoad) wants() []Want {
	return append(k.streams(), Want{Part: "__transaction_state", Copies: k.p.replicas},
		Want{Part: "__consumer_offsets", Copies: k.p.replicas})
}

// at gives a group's name (kind 0) or a transactional id (1) whose coordinator is a node, if that leads any.
// Coordinators' topics are made by the first that asks.
func (k *kafkaLoad) at(ctx context.Context, name string, kind int8, node int) (string, error) {
	const tries = 200
	q := kmsg.NewPtrFindCoordinatorRequest()
	q.CoordinatorType = kind
	for i := range tries {
		q.CoordinatorKeys = append(q.CoordinatorKeys, fmt.Sprintf("%s-%d", name, i))
	}
	for {
		r, err := q.RequestWith(ctx, k.c)
		if err == nil {
			best := r.Coordinators[0].Key
			for _, c := range r.Coordinators {
				if int(c.NodeID) == node {
					best = c.Key
				}
				err = cmp.Or(err, kerr.ErrorForCode(c.ErrorCode))
			}
			if err == nil {
				return best, nil
			}
		}
		if sleep(ctx, 100*time.Millisecond); ctx.Err() != nil {
			return "", fmt.Errorf("find a coordinator on node %d: %w", node, errors.Join(err, ctx.Err()))
		}
	}
}

func (k *txnLoad) load(ctx, within context.Context) {
	k.copying, k.stop = context.WithCancel(context.WithoutCancel(ctx)) // drain ends it, or close
	k.fed.start, k.replays.ctx = k.p.ledger.start, k.copying
	for n := range txnMembers { // all end with k.copying, and are waited for by halt
		k.running.Go(func() { k.member(n) })
	}
	k.running.Go(func() { k.read(k.copying) })
	var wait sync.WaitGroup
	for i := range txnProducers {
		wait.Go(func() { k.transacts(ctx, within, i) }) // ends after ctx
	}
	k.produce(ctx, within, k.fed, max(1, k.p.rate/2))
	wait.Wait()
}

// transacts writes one transaction after the other until ctx ends.
func (k *txnLoad) transacts(ctx, within context.Context, i int) {
	var c *kgo.Client
	rate := float64(k.p.rate) / 2 / txnProducers
	rng, last, owed := rand.New(rand.NewPCG(uint64(i), 1)), time.Now(), 0.0
	for ctx.Err() == nil {
		if c == nil {
			var err error
			if c, err = kgo.NewClient(append(k.patient(), kgo.TransactionalID(k.ids[i]),
				kgo.TransactionTimeout(txnTimeout))...); err != nil {
				k.p.ledger.Fail(err)
				return
			}
		}
		now := time.Now()
		owed, last = min(owed+now.Sub(last).Seconds()*rate, max(rate/5, float64(len(k.topics)))), now
		if owed < float64(len(k.topics)) {
			sleep(ctx, max(5*time.Millisecond, time.Duration((float64(len(k.topics))-owed)/rate*float64(time.Second))))
			continue
		}
		n := max(int(owed), len(k.topics))
		owed -= float64(n)
		if !k.transact(within, c, i, n, rng.IntN(100)) {
			c.Close()
			c = nil
		}
	}
	if c != nil {
		c.Close()
	}
}

// transact writes one transaction of n messages. false: its producer is of no more use. dice decides what
// becomes of it: of a hundred, 3 are left open, and 15 are aborted.
func (k *txnLoad) transact(within context.Context, c *kgo.Client, i, n, dice int) bool {
	ctx, cancel := context.WithTimeout(within, txnEndMax)
	defer cancel()
	if err := c.BeginTransaction(); err != nil {
		k.p.ledger.Fail(fmt.Errorf("begin transaction: %w", err))
		return false
	}
	var t transaction
	errs := make(chan error, n)
	for range n {
		seq, body := k.p.ledger.Next(i)
		t.messages = append(t.messages, message{i, seq})
		c.Produce(ctx, &kgo.Record{Topic: k.topics[seq%int64(len(k.topics))], Value: body}, func(_ *kgo.Record, err error) {
			errs <- err
		})
	}
	bad := c.Flush(ctx)
	if bad != nil { // a context does not fail records that are in flight
		c.Close()
		k.ended(t, Refused, bad)
		return false
	}
	for range n {
		bad = cmp.Or(bad, <-errs)
	}
	if dice < 3 {
		k.ended(t, Refused, bad)
		return false
	}
	commit := bad == nil && dice >= 18
	err := c.EndTransaction(ctx, kgo.TransactionEndTry(commit))
	switch {
	case !commit:
		t.outcome = Refused // its commit was never asked for
	case err == nil:
		t.outcome = Acked
	}
	k.ended(t, t.outcome, cmp.Or(bad, err))
	return bad == nil && err == nil
}

// ended notes what became of a transaction.
func (k *txnLoad) ended(t transaction, o Outcome, err error) {
	if t.outcome = o; err == nil {
		t.completed = k.p.ledger.Now()
	}
	k.mu.Lock()
	k.began = append(k.began, t)
	k.mu.Unlock()
	if err != nil {
		err, _ = k.told(err)
		k.p.ledger.Fail(err)
	}
	for _, m := range t.messages {
		switch o {
		case Refused:
			k.p.ledger.Aborted(m.producer, m.seq)
		case Acked:
			k.p.ledger.Told(m.producer, m.seq, nil, false)
		}
	}
}

// member is one member of the group, begun anew where its client gives up.
func (k *txnLoad) member(n int) {
	rng := rand.New(rand.NewPCG(uint64(n), 2))
	options := k.groupTimeouts()
	if n%2 == 1 {
		options = append(options, kgo.ServerSideBalancer()) // the consumer protocol, in one group with the classic one
	}
	for k.copying.Err() == nil {
		s, err := kgo.NewGroupTransactSession(append(append(k.patient(), options...), kgo.TransactionalID(fmt.Sprintf("%s-copy-%d", k.group, n)),
			kgo.TransactionTimeout(txnTimeout), kgo.ConsumerGroup(k.group), kgo.ConsumeTopics(k.in),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
			kgo.FetchMaxWait(100*time.Millisecond), kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(500*time.Millisecond))...)
		if err == nil {
			for err == nil && k.copying.Err() == nil {
				err = k.copy(s, rng.IntN(100) >= 10)
				sleep(k.copying, k.p.copyInterval)
			}
			s.Close()
		}
		if err != nil {
			err, _ = k.told(err)
			k.fed.Fail(err)
			sleep(k.copying, backOffMax)
		}
	}
}

// copy writes what the next poll brings to the other topic, with its offsets in the same transaction.
func (k *txnLoad) copy(s *kgo.GroupTransactSession, commit bool) error {
	poll, cancel := context.WithTimeout(k.copying, 500*time.Millisecond)
	fs := s.PollFetches(poll)
	cancel()
	if fs.NumRecords() == 0 {
		if fs.IsClientClosed() {
			return kgo.ErrClientClosed
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(k.copying), txnEndMax)
	defer cancel()
	if err := s.Begin(); err != nil {
		return fmt.Errorf("begin transaction: %w", err)
	}
	// The client can give up on a record without failing the transaction, so the caller has to abort.
	produced := kgo.AbortingFirstErrPromise(s.Client())
	fs.EachRecord(func(r *kgo.Record) { s.Produce(ctx, &kgo.Record{Topic: k.out, Value: r.Value}, produced.Promise()) })
	if err := s.Client().Flush(ctx); err != nil {
		return err
	}
	failed := produced.Err()
	if failed != nil {
		k.fed.Fail(failed)
	}
	_, err := s.End(ctx, kgo.TransactionEndTry(commit && failed == nil))
	return err
}

// read reads all that is committed, until ctx ends.
func (k *txnLoad) read(ctx context.Context) {
	c, err := kgo.NewClient(append(k.options(), kgo.ConsumeTopics(slices.Concat(k.topics, []string{k.out, k.in})...),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchMaxWait(100*time.Millisecond))...)
	if err != nil {
		k.p.ledger.Fail(err)
		return
	}
	defer c.Close()
	for ctx.Err() == nil {
		fs := c.PollFetches(ctx)
		fs.EachError(func(_ string, _ int32, err error) {
			// The client takes markers that stand behind its last record for lost ones, where a new leader
			// wrote them. Whether anything is lost the ledger knows.
			if lost := (*kgo.ErrDataLoss)(nil); ctx.Err() == nil && !errors.As(err, &lost) {
				k.p.ledger.Fail(fmt.Errorf("fetch: %w", err))
			}
		})
		fs.EachRecord(func(r *kgo.Record) {
			switch r.Topic {
			case k.in:
				if p, seq, ours := k.fed.whose(r.Value); ours {
					k.mu.Lock()
					k.input = append(k.input, Got{Producer: p, Seq: seq, Part: r.Topic, Offset: r.Offset})
					k.mu.Unlock()
				}
			case k.out:
				k.fed.Read(r.Value, r.Topic, r.Offset, false)
				k.fed.Came(liveConsumer, r.Value)
			default:
				k.p.ledger.Read(r.Value, r.Topic, r.Offset, false)
				k.p.ledger.Came(liveConsumer, r.Value)
			}
		})
	}
}

// drain lets the group copy the rest, ends it, and reads everything once more.
func (k *txnLoad) drain(ctx context.Context) error {
	k.finishCopying(ctx)
	return k.readAgain(ctx)
}

func (k *txnLoad) finishCopying(ctx context.Context) {
	for wait := time.Now().Add(txnGhost); k.fed.Missing() > 0 && time.Now().Before(wait) && ctx.Err() == nil; {
		sleep(ctx, 50*time.Millisecond)
	}
	quiet(ctx, k.fed, time.Second)
	k.halt()
}

func (k *txnLoad) readAgain(ctx context.Context) error {
	k.input = nil
	if err := k.settled(ctx); err != nil {
		return err
	}
	again, cancel := context.WithCancel(ctx)
	defer cancel()
	k.running.Go(func() { // ends with again; waited for below
		quiet(again, k.p.ledger, time.Second)
		quiet(again, k.fed, time.Second)
		cancel()
	})
	k.read(again)
	k.running.Wait()
	return ctx.Err()
}

// settled waits until no transaction is open any more, for as long as the broker may take to abort one, and asks
// what the group has committed.
func (k *txnLoad) settled(ctx context.Context) error {
	wait, cancel := context.WithTimeout(ctx, 3*txnTimeout)
	defer cancel()
	for {
		stable, err := k.admin.ListCommittedOffsets(wait, append(k.topics, k.out)...)
		ends, err2 := k.admin.ListEndOffsets(wait, append(k.topics, k.out)...)
		if err = errors.Join(err, err2, stable.Error(), ends.Error()); err == nil {
			k.hanging = 0
			ends.Each(func(o kadm.ListedOffset) {
				if at, _ := stable.Lookup(o.Topic, o.Partition); at.Offset < o.Offset {
					k.hanging++
				}
			})
		}
		if err == nil && k.hanging == 0 || wait.Err() != nil {
			break
		}
		sleep(wait, 100*time.Millisecond)
	}
	return retry(ctx, 100*time.Millisecond, func() error {
		offsets, err := k.admin.FetchOffsets(ctx, k.group)
		if err = errors.Join(err, offsets.Error()); err != nil {
			return fmt.Errorf("fetch group offsets: %w", err)
		}
		k.committed = map[string]int64{}
		offsets.Each(func(o kadm.OffsetResponse) { k.committed[o.Topic] = o.At })
		return nil
	})
}

// check adds what the ledger of the transactions does not know.
func (k *txnLoad) check(v *Verdict) {
	k.mu.Lock()
	defer k.mu.Unlock()
	e, copies := k.p.ledger.Evidence(), k.fed.Evidence()
	skipped, early, left := copied(k.input, k.committed, copies.Gots)
	for i := range copies.Sends {
		if s := &copies.Sends[i]; left[message{s.Producer, s.Seq}] {
			s.Outcome = Unknown // it is there, and the group stands still before it
		}
	}
	own := CheckLog(copies)
	own.Stalled = len(left)
	own.Torn, own.Hanging, own.Skipped, own.Early = torn(k.began, e.Gots), k.hanging, skipped, early
	own.Replayed = int(k.replays.answered.Load())
	v.add(&own)
}

// halt ends the group, the reader, and requests that would be sent again.
func (k *txnLoad) halt() {
	if k.stop != nil {
		k.stop()
	}
	k.running.Wait()
	k.replays.running.Wait()
}
