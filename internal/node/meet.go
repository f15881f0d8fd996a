package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/core/recovery"
	wire "trine/internal/peerwire"
	"trine/internal/util/uptime"
)

// Several survivors of a lost majority must agree on whose catalog is the newest, and on the longest copy
// of each stream, before any of them serves:
//
//	each asks all others ──▶ knows what every disk has ──▶ who has the longest catalog decides, and
//	writes that down ──▶ the others ask it again, are told, and do as it did
//
// No disk changes before that, so that whoever is asked again says the same. One that comes late is told, too.

// meetMax is how long one question may take: the answer may be a whole catalog.
const meetMax = 30 * time.Second

// meet goes on once all survivors have told each other what they have. It reports whether there was such
// a recovery to be finished.
func (n *Node) meet(ctx context.Context) (bool, error) {
	f := n.survived.Load()
	if f == nil || f.Phase != recovery.Waits {
		return false, nil
	}
	report, err := n.reopen() // which flushes all that is there: what others are told stays
	if err != nil {
		return false, err
	}
	voters, err := readVoters(n.cfg.FS, n.cfg.Dir)
	if err != nil {
		n.log.Error("failed to read the initial metadata voters", "err", err)
	}
	d, err := recovery.Read(report, voters.voters)
	if err != nil {
		return false, err
	}
	d.Date(n.disk.Load)
	has := recovery.EncodeSurvivor(&d.Survivor)
	n.has.Store(&has)
	said, what := time.Time{}, ""
	for {
		out, waits, err := n.meetOnce(f, d)
		if err != nil {
			return false, err
		}
		if out != nil {
			return true, n.decide(f, out)
		}
		if text := waits.Error(); uptime.Since(said) > joinSay || text != what {
			said, what = uptime.Now(), text
			n.log.Info("waiting for the other surviving nodes; if one of them is also lost, add it to "+
				"`trine node recover --lost` on every survivor", "lost", nodeList(f.LostNodes()), "for", text)
		}
		select {
		case <-time.After(4 * joinAgain):
		case <-ctx.Done():
			return false, context.Cause(ctx)
		case <-n.stop:
			return false, n.Err()
		}
	}
}

// decide keeps how all go on, and makes this disk so.
func (n *Node) decide(f *recovery.File, out *recovery.Outcome) error {
	next := *f
	next.Former = slices.Clone(f.Former)
	decided(&next, out)
	if err := writeRecovery(n.cfg.FS, n.cfg.Dir, &next); err != nil {
		return err
	}
	n.log.Warn("surviving nodes formed a new cluster", "lost", nodeList(next.LostNodes()),
		"cluster", fmt.Sprintf("%016x", out.Report.Cluster), "catalog of node", out.Report.Catalog)
	return nil
}

// meetOnce asks every other survivor once. waits says what is missing.
func (n *Node) meetOnce(f *recovery.File, d *recovery.Disk) (out *recovery.Outcome, waits, err error) {
	all, lost := []recovery.Survivor{d.Survivor}, f.LostNodes()
	var problems []error
	for {
		ids := recovery.Missing(all, lost)
		if len(ids) == 0 {
			break
		}
		for _, id := range ids { // one after the other: there are few
			a, err := n.askMeet(id, f, d)
			if err == nil && a.Kind == core.OK && len(a.Outcome) > 0 {
				out, err := recovery.DecodeOutcome(a.Outcome)
				return out, nil, err
			}
			var s recovery.Survivor
			if err == nil && a.Kind != core.OK {
				err = errors.New(a.Detail)
			} else if err == nil {
				s, err = recovery.DecodeSurvivor(a.Has)
			}
			if err != nil {
				problems = append(problems, fmt.Errorf("node %d: %w", id, err))
				continue
			}
			all = append(all, s)
		}
		if len(problems) > 0 {
			return nil, errors.Join(problems...), nil
		}
	}
	slices.SortFunc(all, func(a, b recovery.Survivor) int { return cmp.Compare(a.Node, b.Node) })
	best := recovery.Chosen(all)
	switch {
	case best == nil:
		return nil, nil, &core.Error{Op: "recover", Kind: core.Unavailable, Detail: "no surviving node has readable cluster metadata"}
	case best.Node != n.self.Node:
		return nil, fmt.Errorf("node %d, which has the most recent cluster metadata", best.Node), nil
	}
	out, err = d.Recover(lost, all)
	return out, nil, err
}

// askMeet asks one survivor.
func (n *Node) askMeet(id core.NodeID, f *recovery.File, d *recovery.Disk) (*core.Meet, error) {
	address := cmp.Or(n.cfg.Peers[id], d.Address(id, LinkAddress))
	if address == "" {
		return nil, errors.New("address unknown; specify it with --peers")
	}
	h := n.hello(wire.ForJoin)
	h.Calls = id
	c, back, err := n.dialHello(address, h)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(meetMax))
	defer context.AfterFunc(n.ctx, func() { c.Close() })()
	version, _ := back.Common()
	b, err := wire.AppendFrames(nil, version, core.LaneBulk, &core.Meet{Peer: n.self, Cluster: f.Cluster, Lost: f.LostNodes()})
	if err == nil {
		_, err = c.Write(b)
	}
	if err != nil {
		return nil, err
	}
	m, err := readMessage(c, version)
	if err != nil {
		return nil, err
	}
	a, ok := m.(*core.Meet)
	if !ok {
		return nil, fmt.Errorf("unexpected response %T", m)
	}
	return a, nil
}

// answerMeet tells another survivor what this disk has, or how all go on.
func (n *Node) answerMeet(c net.Conn, ask *core.Meet) *core.Meet {
	c.SetDeadline(time.Now().Add(meetMax))
	a := &core.Meet{Peer: n.self}
	f, has := n.survived.Load(), n.has.Load()
	refuse := func(text string, args ...any) *core.Meet {
		a.Kind, a.Detail = core.Unavailable, fmt.Sprintf(text, args...)
		return a
	}
	if f == nil || f.Cluster != ask.Cluster {
		return refuse("not in recovery; stop that node and run `trine node recover --lost %s` on it", nodeList(ask.Lost))
	}
	a.Cluster, a.Lost = f.Cluster, f.LostNodes()
	switch {
	case !sameNodes(a.Lost, ask.Lost):
		return refuse("recovery was started with --lost %s on that node, but with a different list on node %d (--lost %s); "+
			"run `trine node recover` with the same list on both nodes", nodeList(a.Lost), ask.Peer.Node, nodeList(ask.Lost))
	case f.Phase > recovery.Waits:
		if !slices.ContainsFunc(f.Outcome.Report.Survivors, func(p recovery.Place) bool { return p.Disk == ask.Peer.Disk }) {
			return refuse("recovery completed without the data directory of node %d; start node %[1]d with an empty data directory", ask.Peer.Node)
		}
		a.Outcome = recovery.EncodeOutcome(f.Outcome)
	case has == nil:
		return refuse("still starting")
	default:
		a.Has = *has
	}
	return a
}
