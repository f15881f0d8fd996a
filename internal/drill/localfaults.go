package drill

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"trine/internal/admin/health"
)

// Block drops or restores everything that one node sends to another, on the connections that
// either of them opened.
func (c *local) Block(from, to int, blocked bool) {
	for _, p := range c.proxies[from][to] {
		p.Block(toTarget, blocked)
	}
	for _, p := range c.proxies[to][from] {
		p.Block(fromTarget, blocked)
	}
}

func faultFile(dir string, node int) string {
	return filepath.Join(dir, fmt.Sprintf("node-%d.disk", node))
}

// SetDisk replaces the content of a node's disk fault file. See vfs.ControlledFS.
func (c *local) SetDisk(node int, state string) error {
	return replaceFile(faultFile(c.dir, node), state)
}

// replaceFile replaces a control file atomically, so that a node never reads a part of it.
func replaceFile(name, content string) error {
	if err := os.WriteFile(name+".tmp", []byte(content), 0o600); err != nil {
		return err
	}
	return os.Rename(name+".tmp", name)
}

// Grow starts the nodes that have not run yet.
func (c *local) Grow() error {
	for c.joined < c.topology.size() {
		c.joined++
		if err := c.Start(c.joined); err != nil {
			return err
		}
	}
	return nil
}

// Status returns what trine status shows when it asks one node.
func (c *local) Status(ctx context.Context, node int) (h health.Report, err error) {
	err = c.call(ctx, node, "GET", "/api/trine/v1/health", nil, nil, &h)
	return h, err
}

// Streams returns all streams as one node sees them.
func (c *local) Streams(ctx context.Context, node int) ([]Stream, error) {
	return c.streams(ctx, node, "")
}

// Place moves a stream's replicas to the given nodes, and waits until they are there.
func (c *local) Place(ctx context.Context, part string, to []int) error {
	for {
		s, err := c.Find(ctx, part)
		if err == nil && slices.Equal(slices.Sorted(slices.Values(s.Nodes)), slices.Sorted(slices.Values(to))) {
			return nil
		}
		if err == nil {
			err = c.move(ctx, s.Name, to)
		}
		if sleep(ctx, 200*time.Millisecond); ctx.Err() != nil {
			return fmt.Errorf("move the replicas of %q from nodes %v to %v: %w", part, s.Nodes, to, errors.Join(err, ctx.Err()))
		}
	}
}

// replicaNear returns the node that should lead a stream instead of node. Where zones have
// several nodes, it is the stream's replica in node's zone, because the drill must not improve on
// the placement that it tests.
func (c *local) replicaNear(s *Stream, node int) (int, error) {
	t := c.topology
	if !t.sharedZones() {
		return node, nil
	}
	if err := c.checkSpread(s, len(s.Nodes)); err != nil {
		return 0, err
	}
	for _, n := range append([]int{s.Leader}, s.Nodes...) {
		if n > 0 && t.zone(n) == t.zone(node) {
			return n, nil
		}
	}
	return s.Leader, nil // it has fewer replicas than there are zones
}

// checkSpread returns an error unless a stream's replicas cover as many zones as they can.
func (c *local) checkSpread(s *Stream, replicas int) error {
	t := c.topology
	if !t.sharedZones() || c.joined < t.size() {
		return nil
	}
	zones := map[int]bool{}
	for _, n := range s.Nodes {
		zones[t.zone(n)] = true
	}
	if s.Changing {
		return fmt.Errorf("the replicas of %q are still being moved (current nodes: %v)", s.Name, s.Nodes)
	}
	if want := min(replicas, t.dataZones()); len(zones) < want {
		return fmt.Errorf("the replicas of %q on nodes %v cover only %d of %d zones", s.Name, s.Nodes, len(zones), want)
	}
	return nil
}

// checkStreams returns an error unless the streams are as wanted.
func (c *local) checkStreams(all []Stream, w Want) error {
	if !c.topology.sharedZones() {
		return w.met(all)
	}
	for _, s := range w.matching(all) {
		if err := c.checkSpread(&s, w.Copies); err != nil {
			return err
		}
		if w.Leader > 0 {
			w.Leader, _ = c.replicaNear(&s, w.Leader) // the spread was checked above
		}
	}
	return w.met(all)
}
