package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"trine/internal/admin/health"
	"trine/internal/journal/vfs"
)

// Parameters of the partial faults.
const (
	partialFor    = 10 * time.Second       // default duration
	slowFlush     = 300 * time.Millisecond // added to each flush of a slow disk
	flapInterval  = 5 * time.Second        // between changes of an alternating disk
	probationMax  = 10 * time.Minute       // the longest that a recovered node stays demoted
	rebalanceMax  = 2 * time.Minute        // until replicas are spread over new zones
	statusPollGap = 250 * time.Millisecond
)

// duration returns how long a partial fault stays in place.
func (o *Options) duration() time.Duration { return cmp.Or(o.Duration, partialFor) }

// checkPartial validates the options that only partial faults support.
func (o *Options) checkPartial() error {
	if o.Duration < 0 {
		return fmt.Errorf("invalid --duration %v: it must not be negative", o.Duration)
	}
	if o.All && (o.Topology != Topology{} || o.MetadataLeader || o.Duration != 0) {
		return errors.New("--all does not include partial faults; select them with --fault")
	}
	for _, name := range o.Faults {
		switch f := faultNamed(name); {
		case !f.Partial && (o.Topology != Topology{} || o.MetadataLeader):
			return fmt.Errorf("fault %q does not support topology options or --metadata-leader (use %s)",
				name, partialFaultNames())
		case f.Bucket && (o.Topology != Topology{} || o.MetadataLeader || o.Peer != ""):
			return fmt.Errorf("fault %q does not support topology options, --metadata-leader or --peer", name)
		case !f.Partial && o.Duration != 0:
			return fmt.Errorf("--duration does not apply to fault %q; use --silence to set the duration of the pause, cut and reset faults", name)
		case !f.Zone && o.Topology.sharedZones():
			return fmt.Errorf("fault %q affects one node; with several nodes in a zone, use zone-loss or zone-cut", name)
		case name == "zone-cut" && o.Topology.Grow:
			return errors.New("fault \"zone-cut\" cannot be combined with --grow: nodes that join later bypass the proxies")
		}
	}
	if o.MetadataLeader && o.Topology.sharedZones() {
		return errors.New("--metadata-leader cannot be used when a zone has several nodes: " +
			"the fault is injected into every zone in turn, including the metadata leader's zone")
	}
	if o.Hold > 0 && o.Topology.Latency > 0 {
		return errors.New("--hold-followers cannot be combined with --zone-latency")
	}
	return o.Topology.validate()
}

// seatPartial assigns the roles for a partial fault, given the metadata leader.
func (s *series) seatPartial(metadata int) seats {
	t := s.o.Topology
	if t.sharedZones() {
		lost := t.members(s.f.turn%t.Zones + 1)
		rest := slices.DeleteFunc(firstNodes(t.dataNodes()), func(n int) bool { return slices.Contains(lost, n) })
		st := seats{target: lost[0], leader: lost[0], client: rest[0], other: rest[len(rest)-1]}
		if st.target > t.dataNodes() { // the witness leads nothing
			st.leader = st.other
		}
		return st
	}
	previous := func(n int) int { return (n+t.size()-2)%t.size() + 1 }
	target := previous(metadata)
	if s.o.MetadataLeader {
		target = metadata
	}
	return seats{target: target, leader: target, client: previous(target), other: target%t.size() + 1}
}

// affected returns the nodes that the fault breaks.
func (s *series) affected() []int {
	t := s.o.Topology
	switch {
	case s.fault == "disk-slow-all":
		return firstNodes(t.size())
	case faultNamed(s.fault).Zone:
		return t.members(t.zone(s.seats.target))
	}
	return []int{s.seats.target}
}

// damagePartial injects a partial fault, and returns the function that repairs it.
func (s *series) damagePartial() (repair func() error) {
	affected := s.affected()
	switch s.fault {
	case "disk-stall":
		return s.damageDisks(affected, vfs.StalledDisk)
	case "disk-slow", "disk-slow-all":
		return s.damageDisks(affected, slowFlush.String())
	case "disk-flap":
		return s.alternateDisk(s.seats.target)
	case "zone-loss":
		return s.powerOff(affected)
	case "bucket-stall", "bucket-loss":
		return s.damageBucket()
	}
	links := s.cutLinks(affected)
	block := func(blocked bool) {
		for _, l := range links {
			s.c.Block(l.from, l.to, blocked)
		}
	}
	block(true)
	return func() error { block(false); return nil }
}

// link is one direction between two nodes.
type link struct{ from, to int }

// cutLinks returns the links that a network fault blocks.
func (s *series) cutLinks(affected []int) (links []link) {
	target, other := s.seats.target, s.seats.other
	switch s.fault {
	case "cut-one-way":
		return []link{{other, target}}
	case "cut-pair":
		return []link{{other, target}, {target, other}}
	}
	for _, outside := range firstNodes(s.o.Topology.size()) {
		if slices.Contains(affected, outside) {
			continue
		}
		for _, inside := range affected {
			if links = append(links, link{outside, inside}); s.fault == "zone-cut" {
				links = append(links, link{inside, outside})
			}
		}
	}
	return links
}

func (s *series) damageDisks(affected []int, state string) (repair func() error) {
	set := func(state string) (err error) {
		for _, n := range affected {
			err = errors.Join(err, s.c.SetDisk(n, state))
		}
		return err
	}
	err := set(state)
	return func() error { return errors.Join(err, set("")) }
}

func (s *series) alternateDisk(node int) (repair func() error) {
	var err error
	stop := background(func(ctx context.Context) {
		for i := 0; ctx.Err() == nil && err == nil; i++ {
			err = s.c.SetDisk(node, []string{vfs.StalledDisk, ""}[i%2])
			sleep(ctx, flapInterval)
		}
	})
	return func() error {
		stop()
		return errors.Join(err, s.c.SetDisk(node, ""))
	}
}

// powerOff freezes the processes instead of killing them: a machine that loses power does not close
// its connections, so the other nodes and the clients must detect the loss by timeouts.
func (s *series) powerOff(affected []int) (repair func() error) {
	for _, n := range affected {
		s.c.Signal(n, syscall.SIGSTOP)
	}
	return func() error { return s.killAndRestart(affected) }
}

// grow creates the series' queues and topics while only the first zone runs, adds the other zones,
// and waits until the cluster has spread the replicas by itself.
func (s *series) grow(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyMax+rebalanceMax)
	defer cancel()
	var wants []Want
	for _, t := range s.track {
		p := *t.p
		p.leader, p.at, p.ledger, p.consumers = 0, firstNodes(nodes), NewLedger("before-growth"), false
		p.groups = slices.DeleteFunc(slices.Clone(p.groups), func(n int) bool { return n > nodes })
		if t.m.groups != noGroups && len(p.groups) == 0 {
			continue // its broker group belongs to a node that joins later
		}
		w := t.m.open()
		err := w.prepare(ctx, &p)
		if w.close(); err != nil {
			return fmt.Errorf("prepare %s in the first zone: %w", t.m.Name, err)
		}
		wants = append(wants, w.wants()...)
	}
	if err := s.c.Grow(); err != nil {
		return err
	}
	if err := s.c.Healthy(ctx, wants); err != nil {
		return fmt.Errorf("after adding zones: %w", err)
	}
	return s.awaitStatusOK(ctx)
}

// awaitStatusOK waits until Trine's status is OK. Other brokers have no such status.
func (s *series) awaitStatusOK(ctx context.Context) error {
	if s.o.Peer != "" {
		return nil
	}
	return s.awaitStatusOKOn(ctx, s.seats.client)
}

func (s *series) awaitStatusOKOn(ctx context.Context, node int) error {
	last := errors.New("no status received")
	for ; ctx.Err() == nil; sleep(ctx, statusPollGap) {
		switch h, err := s.c.Status(ctx, node); {
		case err == nil && h.Verdict == health.OK:
			return nil
		case err == nil:
			last = fmt.Errorf("status is %s: %v", h.Verdict, h.Reasons)
		case ctx.Err() == nil:
			last = err
		}
	}
	return errors.Join(last, ctx.Err())
}
