package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// PeerHelp is what a program must do whose nodes are drilled in place of Trine's.
const PeerHelp = `  PROGRAM about
      Prints the broker's name and version on one line.
  PROGRAM serve --node N --data DIR --listen HOST:PORT --peers M=HOST:7400,... --kafka HOST:PORT ...
      Runs node N of three and serves clients at HOST:PORT. PROGRAM must exec the broker, because the
      drill kills, pauses and stops this process. The broker keeps its data in DIR, logs to standard
      output, and continues with its data when it is restarted with the same arguments. The arguments
      are those of trine serve; arguments for other protocols may be ignored.

      The node listens on its own HOST, on the PORT of --listen and the next two ports. It must reach
      other nodes only at their addresses in --peers, on that port and the next two. These addresses
      are proxies that the drill uses to delay, drop and reset connections.

      RocketMQ modes add --nameservers (the NameServers of all nodes, which are not proxied) and
      --layout (the broker group layout: dledger, sync, async or single).
      In AMQP modes, node N must be named rabbitN@HOST and serve RabbitMQ's management API at --http.
      Disk faults add --unsafe-disk-faults FILE. While FILE contains "stalled", writes and flushes in
      DIR must block. While it contains a duration such as "300ms", each flush must take that long.
`

// peer is a cluster of other people's brokers. What the drill knows of it, it knows by
// Kafka's protocol.
type peer struct {
	*local
	admin *kadm.Client
	c     *kgo.Client
}

// peerPatience is how many times as long as Trine's other brokers may take to start and
// to be whole again.
const peerPatience = 3

// patience is how long is waited for what takes Trine d at most.
func (o *Options) patience(d time.Duration) time.Duration {
	if o.Peer != "" {
		return peerPatience * d
	}
	return d
}

// checkPeer asks the program for its broker's name, and refuses what cannot be asked of it.
func (o *Options) checkPeer(ctx context.Context) error {
	if o.Peer == "" {
		return nil
	}
	out, err := exec.CommandContext(ctx, o.Peer, "about").Output()
	if o.broker = strings.TrimSpace(string(out)); err != nil || o.broker == "" {
		return fmt.Errorf("get the broker name from peer %q (output %q): %w", o.Peer, o.broker, err)
	}
	for _, m := range o.Modes {
		of, _, _ := strings.Cut(m, "-")
		first, _, _ := strings.Cut(o.Modes[0], "-")
		if o.All || of != first || strings.HasSuffix(m, "-majority") {
			return fmt.Errorf("mode %q cannot be used with --peer: it is specific to Trine or uses a different protocol", m)
		}
		if of == "amqp10" || of == "stream" || of == "mqtt" {
			return fmt.Errorf("mode %q cannot be used with --peer: RabbitMQ is tested only with AMQP 0-9-1", m)
		}
		if o.MetadataLeader && of != "kafka" {
			return fmt.Errorf("--metadata-leader cannot be used with --peer in mode %q: only Kafka reports its controller", m)
		}
	}
	if o.Topology != (Topology{}) {
		return errors.New("--nodes, --zones and the other topology options cannot be used with --peer, which always runs three nodes in three zones")
	}
	for _, f := range o.Faults {
		if faultNamed(f).Power || f == "alter" {
			return fmt.Errorf("fault %q requires Trine nodes and cannot be used with --peer", f)
		}
	}
	return nil
}

// parts divides a fleet's injections of one fault into series. Each injection is its own series
// if it affects the next one: a partial fault puts a node on probation, and the leader of a peer's
// queue or DLedger group cannot be moved back.
func (o *Options) parts(f fleet, fault string) []fleet {
	if len(f.modes) == 0 {
		return nil
	}
	m := f.modes[0]
	leaderStays := o.Peer != "" && (m.Queue || m.groups != noGroups && m.Copies == nodes)
	if !faultNamed(fault).Partial && !leaderStays && !o.Availability {
		return []fleet{f}
	}
	n := f.runs
	if o.Topology.sharedZones() {
		n *= o.Topology.Zones
	}
	f.runs = 1
	all := slices.Repeat([]fleet{f}, n)
	for i := range all {
		all[i].turn = i
	}
	return all
}

// peerStartMax is how long a peer's cluster may take to start.
const peerStartMax = 2 * peerPatience * readyMax

// startPeer starts three nodes of the program that the user named, for a fleet's modes.
func startPeer(ctx context.Context, program, dir, base string, f fleet, s setup) (Cluster, error) {
	l, err := newLocal(base, s)
	if err != nil {
		return nil, err
	}
	if r, ok := f.modes[0].open().(interface{ layout() string }); ok {
		return startRocketPeer(ctx, l, program, dir, r.layout())
	}
	if f.modes[0].Queue {
		return startRabbitPeer(ctx, l, program, dir)
	}
	if err := l.launch(program, dir, portsBetween); err != nil {
		return nil, err
	}
	c := &peer{local: l}
	c.c, err = kgo.NewClient(kgo.SeedBrokers(addresses(l, Kafka, firstNodes(nodes))...), kgo.DialTimeout(requestMax),
		kgo.RequestTimeoutOverhead(requestMax), kgo.RetryTimeout(3*requestMax),
		kgo.MetadataMinAge(backOffMax))
	if err != nil {
		l.Close()
		return nil, err
	}
	c.admin = kadm.NewClient(c.c)
	return serving(ctx, c, peerStartMax)
}

func (c *peer) Close() {
	c.c.Close()
	c.local.Close()
}

// CatalogLeader gives the node that leads Kafka's controllers.
func (c *peer) CatalogLeader(ctx context.Context) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, peerPatience*healthyMax)
	defer cancel()
	q := kmsg.NewPtrDescribeQuorumRequest()
	q.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata",
		Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	for {
		r, err := q.RequestWith(ctx, c.c)
		if err == nil && len(r.Topics) == 1 && len(r.Topics[0].Partitions) == 1 {
			if n := r.Topics[0].Partitions[0].LeaderID; n > 0 {
				return int(n), nil
			}
		}
		if sleep(ctx, 100*time.Millisecond); ctx.Err() != nil {
			return 0, fmt.Errorf("find the active controller: %w", errors.Join(err, ctx.Err()))
		}
	}
}

// topics gives all topics with part in their names, as streams, and how many nodes serve.
func (c *peer) topics(ctx context.Context, part string) (all []Stream, serve int, err error) {
	m, err := c.admin.Metadata(ctx)
	if err != nil {
		return nil, 0, err
	}
	for _, t := range m.Topics {
		p := t.Partitions[0]
		if !strings.Contains(t.Topic, part) || t.Err != nil {
			continue
		}
		s := Stream{Name: t.Topic, Leader: max(int(p.Leader), 0), InSync: len(p.ISR)}
		for _, n := range p.Replicas {
			s.Nodes = append(s.Nodes, int(n))
		}
		all = append(all, s)
	}
	return all, len(m.Brokers), nil
}

func (c *peer) Find(ctx context.Context, part string) (Stream, error) {
	all, _, err := c.topics(ctx, part)
	if err != nil {
		return Stream{}, err
	}
	if len(all) == 0 {
		return Stream{}, fmt.Errorf("no topic matches %q", part)
	}
	return all[0], nil
}

// Lead puts the node first among the partition's, and asks for the preferred leader.
func (c *peer) Lead(ctx context.Context, part string, node int) error {
	for {
		s, err := c.Find(ctx, part)
		if err == nil && s.Leader == node {
			return nil
		}
		if err == nil && s.Nodes[0] != node {
			to := kadm.AlterPartitionAssignmentsReq{}
			order := []int32{int32(node)}
			for _, n := range s.Nodes {
				if n != node {
					order = append(order, int32(n))
				}
			}
			to.Assign(s.Name, 0, order)
			_, err = c.admin.AlterPartitionAssignments(ctx, to)
		} else if err == nil {
			led := kadm.TopicsSet{}
			led.Add(s.Name, 0)
			_, err = c.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, led)
		}
		if sleep(ctx, 200*time.Millisecond); ctx.Err() != nil {
			return fmt.Errorf("transfer leadership of topic %q to node %d (current leader: %d): %w", part, node, s.Leader,
				errors.Join(err, ctx.Err()))
		}
	}
}

// Healthy waits until all nodes are in the cluster and the topics as they are wanted.
func (c *peer) Healthy(ctx context.Context, wants []Want) error {
	return retry(ctx, 100*time.Millisecond, func() error {
		all, serve, err := c.topics(ctx, "")
		if err == nil && serve < nodes {
			err = fmt.Errorf("only %d of %d nodes are serving", serve, nodes)
		}
		for _, w := range wants {
			err = cmp.Or(err, w.met(all))
		}
		return err
	})
}
