package drill

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"time"
)

// rabbitPeer is a cluster of the real RabbitMQ, observed through its management API. Node N must
// be named rabbitN@HOST.
type rabbitPeer struct{ *local }

// rabbitPollInterval is long because the API's statistics change only every 5 s.
const rabbitPollInterval = time.Second

func startRabbitPeer(ctx context.Context, l *local, program, dir string) (Cluster, error) {
	if err := l.launch(program, dir, 1); err != nil {
		return nil, err
	}
	return serving(ctx, rabbitPeer{l}, peerStartMax)
}

// CatalogLeader always returns node 1, because the API does not name the metadata leader.
func (c rabbitPeer) CatalogLeader(context.Context) (int, error) { return 1, nil }

// Policy also turns on automatic synchronization, which a mirror needs to rejoin without a command.
func (c rabbitPeer) Policy(ctx context.Context, name, pattern string, definition map[string]any) error {
	definition = maps.Clone(definition)
	definition["ha-sync-mode"] = "automatic"
	return c.local.Policy(ctx, name, pattern, definition)
}

// Lead only waits: a queue is led by the node on which it was declared.
func (c rabbitPeer) Lead(ctx context.Context, part string, node int) error {
	return c.Healthy(ctx, []Want{{Part: part, Leader: node}})
}

// Healthy waits until every node sees all nodes running, and the queues as wanted.
func (c rabbitPeer) Healthy(ctx context.Context, wants []Want) error {
	return retry(ctx, rabbitPollInterval, func() (err error) {
		for n := 1; n <= nodes && err == nil; n++ {
			err = c.checkNode(ctx, n, wants)
		}
		return err
	})
}

func (c rabbitPeer) checkNode(ctx context.Context, node int, wants []Want) error {
	var members []struct {
		Running    bool
		Partitions []string
	}
	if err := c.call(ctx, node, "GET", "/api/nodes", nil, nil, &members); err != nil {
		return err
	}
	running := 0
	for _, m := range members {
		if m.Running && len(m.Partitions) == 0 {
			running++
		}
	}
	if running < nodes {
		return fmt.Errorf("node %d reports only %d of %d nodes as running and not partitioned", node, running, nodes)
	}
	queues, err := c.queues(ctx, node)
	for _, w := range wants {
		err = cmp.Or(err, w.met(queues))
	}
	return err
}

func (c rabbitPeer) queues(ctx context.Context, node int) (all []Stream, err error) {
	var queues []struct {
		Name, Node, State string
		Online            []string // members of a quorum queue
		Mirrors           []string `json:"synchronised_slave_nodes"`
	}
	err = c.call(ctx, node, "GET", "/api/queues", nil, nil, &queues)
	for _, q := range queues {
		s := Stream{Name: q.Name, InSync: max(len(q.Online), 1+len(q.Mirrors))}
		if q.State != "down" {
			_, _ = fmt.Sscanf(q.Node, "rabbit%d@", &s.Leader) // any other name means no leader
		}
		all = append(all, s)
	}
	return all, err
}
