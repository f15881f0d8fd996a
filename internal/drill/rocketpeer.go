package drill

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/internal/rocketclient"
)

// rocketPeer is a cluster of the real RocketMQ. What the drill knows of it, its NameServers
// and brokers tell.
type rocketPeer struct {
	*local
	layout string // of its broker groups, in the words of Mode
}

// portsApart keeps the nodes' ports from each other: RocketMQ's between brokers listen on
// all addresses.
const portsApart = 10

// startRocketPeer starts three nodes of the program that the user named.
func startRocketPeer(ctx context.Context, l *local, program, dir, layout string) (Cluster, error) {
	l.apart = portsApart
	servers := addresses(l, NameServer, firstNodes(nodes))
	if err := l.launch(program, dir, portsBetween, "--layout", layout,
		"--nameservers", strings.Join(servers, ",")); err != nil {
		return nil, err
	}
	return serving(ctx, &rocketPeer{local: l, layout: layout}, peerStartMax)
}

// CatalogLeader gives a node that is not broken, for RocketMQ has no catalog: the one after
// DLedger's leader, so that the leader is broken.
func (c *rocketPeer) CatalogLeader(ctx context.Context) (int, error) {
	if c.layout != "dledger" {
		return 1, nil
	}
	s, err := c.Find(ctx, everywhere)
	return s.Leader%nodes + 1, err
}

// size is how many broker groups there are, and how many brokers each has.
func (c *rocketPeer) size() (groups, copies int) {
	switch c.layout {
	case "dledger":
		return 1, nodes
	case "single":
		return nodes, 1
	}
	return nodes, 2
}

// everywhere is a topic that every broker has from the beginning.
const everywhere = "TBW102"

// Topic makes it at every master. Who may become one must know it too: brokers copy what
// topics there are every 10 s.
func (c *rocketPeer) Topic(ctx context.Context, name, _ string, _ []int) error {
	groups, err := c.route(ctx, 1, everywhere)
	if err != nil {
		return err
	}
	for _, g := range groups {
		if err := createTopic(ctx, g[rocketclient.MasterID], name); err != nil {
			return fmt.Errorf("create topic at %q: %w", g[rocketclient.MasterID], err)
		}
		for _, at := range g {
			for c.layout == "dledger" {
				_, err = rocketclient.Call(ctx, at, rocketclient.GetTopicConfig, rocketclient.Fields{"topic": name}, "")
				if err == nil {
					break
				}
				if sleep(ctx, 200*time.Millisecond); ctx.Err() != nil {
					return fmt.Errorf("topic %q not found on broker %s: %w", name, at, err)
				}
			}
		}
	}
	return nil
}

// route asks a node's NameServer for the addresses of a topic's brokers: by group, then by id.
func (c *rocketPeer) route(ctx context.Context, node int, topic string) (map[string]map[int64]string, error) {
	groups, err := rocketclient.LookUpBrokers(ctx, c.Address(node, NameServer), topic)
	if err != nil {
		return nil, fmt.Errorf("query NameServer %d for topic %q: %w", node, topic, err)
	}
	return groups, nil
}

// streams gives a topic's groups as one node's NameServer knows them.
func (c *rocketPeer) streams(ctx context.Context, node int, topic string) ([]Stream, error) {
	groups, err := c.route(ctx, node, topic)
	if err != nil {
		return nil, err
	}
	var all []Stream
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		master := groups[name][rocketclient.MasterID]
		s := Stream{Name: topic + " at " + name, Leader: c.nodeAt(master)}
		for _, at := range groups[name] {
			s.Nodes = append(s.Nodes, c.nodeAt(at))
		}
		if s.InSync, err = inSync(ctx, master, groups[name]); err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}

// inSync counts the brokers of a group that have what its master had, a moment earlier.
func inSync(ctx context.Context, master string, group map[int64]string) (n int, err error) {
	if master == "" {
		return 0, nil
	}
	if len(group) == 1 {
		return 1, nil
	}
	end, err := written(ctx, master)
	if err != nil {
		return 0, err
	}
	for _, at := range group {
		if has, err := written(ctx, at); err == nil && has >= end {
			n++
		}
	}
	return n, nil
}

// nodeAt gives the node that an address is of.
func (c *rocketPeer) nodeAt(at string) int {
	host, _, _ := net.SplitHostPort(at)
	for n := 1; n <= nodes; n++ {
		if host == c.host(n) {
			return n
		}
	}
	return 0
}

// written asks a broker how far its log goes.
func written(ctx context.Context, at string) (int64, error) {
	resp, err := rocketclient.Call(ctx, at, rocketclient.GetBrokerRuntimeInfo, nil, "")
	if err != nil {
		return 0, fmt.Errorf("query broker %s: %w", at, err)
	}
	var info struct{ Table map[string]string }
	if err := json.Unmarshal(resp.Body, &info); err != nil {
		return 0, fmt.Errorf("parse runtime information of broker %s: %w", at, err)
	}
	return strconv.ParseInt(info.Table["commitLogMaxOffset"], 10, 64)
}

func (c *rocketPeer) Find(ctx context.Context, part string) (Stream, error) {
	all, err := c.streams(ctx, 1, part)
	if err != nil || len(all) == 0 {
		return Stream{}, errors.Join(err, fmt.Errorf("find topic %q: found %d broker groups, expected at least one", part, len(all)))
	}
	return all[0], nil
}

// Lead waits. DLedger can be told to hand its leadership over, but under load that has messages
// vanish which were acknowledged: the next leader gives their places in the queue away again.
func (c *rocketPeer) Lead(ctx context.Context, part string, node int) error {
	for {
		s, err := c.Find(ctx, part)
		if err == nil && s.Leader == node {
			return nil
		}
		if sleep(ctx, 100*time.Millisecond); ctx.Err() != nil {
			return fmt.Errorf("the leader of topic %q is node %d, expected node %d: %w", part, s.Leader, node,
				errors.Join(err, ctx.Err()))
		}
	}
}

// Healthy waits until every NameServer knows all brokers, and the topics are as wanted.
func (c *rocketPeer) Healthy(ctx context.Context, wants []Want) error {
	groups, copies := c.size()
	if len(wants) == 0 {
		wants = []Want{{Part: everywhere, Copies: copies}}
	}
	return retry(ctx, 500*time.Millisecond, func() error { return c.healthy(ctx, groups, wants) })
}

func (c *rocketPeer) healthy(ctx context.Context, groups int, wants []Want) error {
	for n := 1; n <= nodes; n++ {
		for _, w := range wants {
			all, err := c.streams(ctx, n, w.Part)
			if err == nil && len(all) < groups {
				err = fmt.Errorf("only %d of %d broker groups are registered", len(all), groups)
			}
			if err == nil {
				err = w.met(all)
			}
			if err != nil {
				return fmt.Errorf("NameServer %d reports: %w", n, err)
			}
		}
	}
	return nil
}
