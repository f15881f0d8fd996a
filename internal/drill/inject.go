package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"
)

// seats say who is who in a cluster while one fault is injected again and again.
//
//	target  is broken; it leads the streams if the fault is of their leader
//	client  is the node that clients call, and leads the streams otherwise
//	other   is the third
type seats struct {
	target, client, other int
	leader                int
}

// at gives the nodes that clients call.
func (s seats) at(dead bool) []int {
	if dead {
		return []int{s.target, s.client, s.other}
	}
	return []int{s.client, s.other}
}

// seat chooses. The target's successor in the ring is its groups' slave in RocketMQ,
// and has its own on the clients' node: it serves on whole when the target is gone.
func (s *series) seat(ctx context.Context) (seats, error) {
	catalog, err := s.c.CatalogLeader(ctx)
	if err != nil {
		return seats{}, err
	}
	if faultNamed(s.fault).Partial {
		return s.seatPartial(catalog), nil
	}
	next := func(n int) int { return n%nodes + 1 }
	if faultNamed(s.fault).Swaps {
		for n := 1; n <= nodes; n++ {
			if s.c.Program(n) != s.program() {
				return seats{target: n, leader: n, client: next(n), other: next(next(n))}, nil
			}
		}
		return seats{}, fmt.Errorf("all nodes are already running %s", s.program())
	}
	if s.fault == "kill-catalog" {
		// The catalog's leadership returns to the two nodes that are asked first; nodes
		// in the order of their numbers are asked first. Clients call the last.
		return s.seats.forCatalog(catalog), nil
	}
	st := seats{other: catalog, client: next(catalog)}
	st.target = next(st.client)
	if st.leader = st.target; !leads(s.fault) {
		st.leader = st.client
	}
	return st, nil
}

// program is what a node runs after a fault that swaps it.
func (s *series) program() string {
	if s.fault == "downgrade" {
		return s.o.Older
	}
	return s.o.Program
}

// forCatalog breaks who leads the catalog, and keeps the clients where they are.
func (s seats) forCatalog(catalog int) seats {
	if s.client == 0 {
		s.client = nodes
		if catalog == nodes {
			s.client = nodes - 1
		}
	}
	s.target, s.leader = catalog, s.client
	s.other = 1 + 2 + 3 - s.target - s.client
	return s
}

// inject runs all injections of a series. An error ends it.
func (s *series) inject(ctx context.Context) error {
	n := s.f.runs
	if s.fault == "alter" {
		longest := 0
		for _, t := range s.track {
			longest = max(longest, len(t.m.Changes))
		}
		n *= longest
	}
	for i := range n {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		one, err := s.one(ctx, i)
		if err != nil && one.Heal == 0 {
			return fmt.Errorf("injection %d of %d: %w", i+1, n, err)
		}
		if err != nil { // keep the window: it excuses redeliveries, and shows what clients saw
			one.End, one.Why = s.now(), fmt.Sprintf("injection %d of %d: %v", i+1, n, err)
		}
		for _, t := range s.track {
			t.noted(one)
		}
		if s.tell(i+1, n); err != nil {
			return errors.New(one.Why)
		}
	}
	return nil
}

// one injects once: who shall lead leads, a quiet time, the fault, the repair, and
// load until all is as before.
func (s *series) one(ctx context.Context, i int) (in Injection, err error) {
	if err := s.arrange(ctx); err != nil {
		return in, fmt.Errorf("prepare for the fault: %w", err)
	}
	in.Leader, in.Target = s.seats.leader, s.seats.target
	if in.Catalog, err = s.c.CatalogLeader(ctx); err != nil {
		return in, err
	}
	if s.f.hold > 0 {
		s.c.Hold(s.seats.target, s.f.hold)
		defer s.c.Hold(s.seats.target, 0)
	}
	in.Quiet = s.now()
	sleep(ctx, quietFor)
	observed := s.observe(ctx)
	in.Fault = s.now()
	if s.fault == "alter" {
		in.Note, err = s.alter(ctx, i)
	}
	heal := s.damage()
	if s.f.hold > 0 {
		s.c.Hold(s.seats.target, 0)
	}
	in.Away = s.away(ctx, in.Fault)
	s.stay(ctx, in.Fault)
	in.Observation = observed()
	in.Heal = s.now()
	if err = errors.Join(err, heal()); err != nil {
		return in, err
	}
	if err := s.recovered(ctx, in.Heal); err != nil {
		return in, err
	}
	sleep(ctx, tailFor)
	in.End = s.now()
	return in, nil
}

// arrange gives every seat to who shall have it, and waits until all is healthy.
func (s *series) arrange(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.o.patience(readyMax))
	defer cancel()
	if err := s.catalog(ctx); err != nil {
		return err
	}
	for {
		if err := s.moveLeaders(ctx); err != nil {
			return err
		}
		if faultNamed(s.fault).Partial {
			if err := s.awaitStatusOK(ctx); err != nil {
				return err
			}
		}
		if faultNamed(s.fault).Bucket {
			if err := s.awaitPrediction(ctx); err != nil {
				return err
			}
		}
		// The balancer of a new cluster may move a leadership again.
		attempt, cancel := context.WithTimeout(ctx, s.o.patience(settleMax))
		err := s.c.Healthy(attempt, s.wants(true))
		if cancel(); err == nil || ctx.Err() != nil {
			return err
		}
	}
}

// settleMax is how long arrange waits for all nodes to see the leaders before it moves them again.
const settleMax = 12 * time.Second

// moveLeaders moves all leaderships and clients to their seats.
func (s *series) moveLeaders(ctx context.Context) error {
	return concurrently(s.track, func(t *track) (err error) {
		for _, w := range t.w.wants() {
			if w.Leader > 0 && err == nil {
				err = s.lead(ctx, w)
			}
		}
		return errors.Join(err, t.w.home(ctx))
	})
}

// lead moves a stream's leadership. In a large cluster without shared zones it first moves the
// replicas to the three seats, so that a cut between two of them separates replicas.
func (s *series) lead(ctx context.Context, w Want) error {
	if t := s.o.Topology; t.size() > nodes && !t.sharedZones() && w.Copies == nodes && w.Leader == s.seats.target {
		if err := s.c.Place(ctx, w.Part, s.seats.at(true)); err != nil {
			return err
		}
	}
	return s.c.Lead(ctx, w.Part, w.Leader)
}

// catalog sees to it that the catalog is led from where the fault needs it: a node
// that leads it and must not is stopped in order, and started again.
func (s *series) catalog(ctx context.Context) error {
	for {
		n, err := s.c.CatalogLeader(ctx)
		if err != nil {
			return err
		}
		if s.o.MetadataLeader && n != s.seats.target {
			return fmt.Errorf("the metadata leader moved from node %d to node %d", s.seats.target, n)
		}
		if s.o.MetadataLeader || s.o.Topology.sharedZones() {
			return nil
		}
		if s.fault == "kill-catalog" && n != s.seats.client {
			s.seats = s.seats.forCatalog(n)
			return nil
		}
		if s.fault != "kill-catalog" && n != s.seats.target {
			return nil
		}
		stopped := s.now()
		s.c.End(n, syscall.SIGTERM)
		if err := s.c.Start(n); err != nil {
			return err
		}
		if err := s.c.Healthy(ctx, s.wants(false)); err != nil {
			return err
		}
		for _, t := range s.track {
			if t.p.at[0] == n {
				t.restarts = append(t.restarts, Window{Fault: stopped, End: s.now()})
			}
		}
		sleep(ctx, quietFor)
	}
}

// damage breaks what the fault says, and gives how to repair it.
func (s *series) damage() (heal func() error) {
	if faultNamed(s.fault).Partial {
		return s.damagePartial()
	}
	c, target := s.c, s.seats.target
	all := []int{target}
	switch s.fault {
	case "none":
		return func() error { return nil }
	case "pause":
		c.Signal(target, syscall.SIGSTOP)
		return func() error { c.Signal(target, syscall.SIGCONT); return nil }
	case "cut", "reset":
		state := Silent
		if s.fault == "reset" {
			state = Reset
		} else if s.o.Availability {
			state = Suspended // the resets that end Silent would split a RabbitMQ 3 cluster that had survived the partition
		}
		err := c.Link(target, state)
		return func() error { return errors.Join(err, c.Link(target, Open)) }
	case "term":
		c.Signal(target, syscall.SIGTERM)
		return func() error { c.End(target, syscall.SIGTERM); return c.Start(target) }
	case "upgrade", "downgrade":
		c.Signal(target, syscall.SIGTERM)
		return func() error {
			c.End(target, syscall.SIGTERM)
			c.Use(target, s.program())
			return c.Start(target)
		}
	case "kill-all", "power":
		all = []int{1, 2, 3}
	}
	for _, n := range all {
		c.Signal(n, syscall.SIGKILL)
	}
	return func() error { return s.killAndRestart(all) }
}

// killAndRestart waits until the processes of all given nodes have ended before it starts any of them again.
func (s *series) killAndRestart(all []int) (err error) {
	for _, n := range all {
		s.c.End(n, syscall.SIGKILL)
	}
	for _, n := range all {
		err = errors.Join(err, s.c.Start(n))
	}
	return err
}

// away waits for the end of a node that was asked to stop: until then it serves, and its
// copies count.
func (s *series) away(ctx context.Context, fault time.Duration) time.Duration {
	if s.fault != "term" && !faultNamed(s.fault).Swaps {
		return fault
	}
	for !s.c.Gone(s.seats.target) && s.now() < fault+endMax && ctx.Err() == nil {
		sleep(ctx, time.Millisecond)
	}
	return s.now()
}

// stay lasts as long as the fault does.
func (s *series) stay(ctx context.Context, fault time.Duration) {
	if faultNamed(s.fault).Partial {
		if sleep(ctx, s.o.duration()); faultNamed(s.fault).Bucket {
			s.checkBucketFault(ctx)
		}
		return
	}
	if s.o.Availability {
		sleep(ctx, s.o.Silence)
		return
	}
	switch s.fault {
	case "kill-all", "power":
		return
	case "none":
		sleep(ctx, plainFor)
		return
	case "pause", "cut", "reset":
		sleep(ctx, s.o.Silence)
		return
	}
	sleep(ctx, awayFor)
	for s.now() < fault+answerMax && ctx.Err() == nil {
		waits := false
		for _, t := range s.track {
			waits = waits || t.m.Patient &&
				(t.p.ledger.LastAck() < s.now()-awayFor/2 || t.p.ledger.Behind(awayFor/2))
		}
		if !waits {
			return
		}
		sleep(ctx, backOffMax)
	}
}

// recovered waits until all nodes and copies are as they were and every mode's
// clients have been answered since.
func (s *series) recovered(ctx context.Context, heal time.Duration) error {
	if s.o.Availability {
		return s.recoverWithoutLoad(ctx)
	}
	if err := s.whole(ctx); err != nil {
		return err
	}
	for _, t := range s.track {
		mayLose := t.p.consumers && slices.Contains(t.m.MayLose, s.fault) // then a consumer may never catch up
		for (t.p.ledger.LastAck() < heal || !mayLose && t.p.ledger.Behind(awayFor/2)) &&
			s.now() < heal+answerMax && ctx.Err() == nil {
			sleep(ctx, backOffMax)
		}
	}
	// Who has not missed its dead node yet calls itself whole: it is asked once more.
	return errors.Join(s.whole(ctx), ctx.Err())
}

// whole waits until all nodes serve and all streams are as they are wanted.
func (s *series) whole(ctx context.Context) error {
	most := s.o.patience(healthyMax)
	if faultNamed(s.fault).Partial {
		most += healthyMax // for the probation
	}
	if s.fault == "disk-flap" {
		most += min(2*s.o.duration(), probationMax)
	}
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	if s.fault == "alter" {
		s.altered(ctx)
	}
	err := s.c.Healthy(ctx, s.wants(false))
	if err == nil && faultNamed(s.fault).Partial {
		err = s.awaitStatusOK(ctx)
	}
	if err != nil {
		return fmt.Errorf("cluster did not recover within %v after the fault ended: %w", most, err)
	}
	return nil
}

// noted keeps an injection as this mode saw it.
func (t *track) noted(in Injection) {
	in.Gaps, in.Waited = t.p.ledger.Measured(in.Window), t.p.ledger.Waited(in.Window)
	if t.p.consumers {
		in.Impact = t.p.ledger.Impact(in.Window)
	}
	quiet := (in.Fault - in.Quiet).Seconds()
	enough := int(float64(t.p.rate) * quiet / 4)
	if t.m.Transacts {
		enough /= 3 // half of the messages are in transactions, and some of these are aborted
	}
	switch in.Valid = true; {
	case in.Why != "":
		in.Valid = false
	case in.Before < enough:
		in.Valid, in.Why = false, fmt.Sprintf("only %d messages were acknowledged in the %.1f s before the fault (minimum %d)",
			in.Before, quiet, enough)
	case t.p.ledger.LastAck() < in.Heal && !t.m.stopsAtRepair:
		in.Valid, in.Why = false, fmt.Sprintf("no message was acknowledged within %v after the fault ended", answerMax)
	}
	t.res.Runs = append(t.res.Runs, in)
	t.last = &t.res.Runs[len(t.res.Runs)-1]
}
