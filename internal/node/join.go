package node

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"trine/internal/core"
	wire "trine/internal/peerwire"
	"trine/internal/util/uptime"
)

// How often a node without a cluster asks, and how often it says that it waits.
const (
	joinAgain = 50 * time.Millisecond
	joinSay   = 5 * time.Second
)

// found is what a node starts its shard with.
type found struct {
	cluster   uint64
	voters    []core.Member      // nil: the disk knows them
	born      int                // the cluster version with which it begins, at least; 0: not known
	addresses []core.NodeAddress // of nodes that the configuration may not name
}

// join finds or forms the cluster of a node whose disk has none. It asks every
// peer that the configuration names, until one names its cluster or all of them
// answer that they have none either.
func (n *Node) join(ctx context.Context) (found, error) {
	said, what := time.Time{}, ""
	var refusals shut
	n.awaitClaim(ctx)
	for {
		f, waits, err := n.joinOnce(&refusals)
		if err != nil || f.cluster != 0 {
			return f, err
		}
		since := uptime.Since(said)
		if text := waits.Error(); since > joinSay || text != what && since > joinSay/10 {
			said, what = uptime.Now(), text
			n.log.Info("waiting for peers to form or join a cluster", "for", text)
		}
		select {
		case <-time.After(joinAgain):
		case <-ctx.Done():
			return found{}, context.Cause(ctx)
		case <-n.stop:
			return found{}, n.Err()
		}
	}
}

// joinOnce asks everybody once. waits says what is missing.
func (n *Node) joinOnce(refusals *shut) (f found, waits, err error) {
	type reply struct {
		answer *core.JoinAnswer
		hello  wire.Hello
		err    error
	}
	targets := n.joinTargets()
	ids := slices.Sorted(maps.Keys(targets))
	replies := make([]reply, len(ids))
	var wait sync.WaitGroup
	for i, id := range ids {
		wait.Go(func() { // ends with the deadlines of its connection; waited for below
			replies[i].answer, replies[i].hello, replies[i].err = n.askJoin(id, targets[id])
		})
	}
	wait.Wait()
	empty := []core.Member{{Node: n.self.Node, Disk: n.self.Disk, InSync: true}}
	var problems, calls []error
	born := core.ClusterVersion
	for i, r := range replies {
		calls = append(calls, r.err)
		switch {
		case r.err != nil:
			problems = append(problems, fmt.Errorf("node %d: %w", ids[i], r.err))
		case r.answer.Kind != core.OK:
			problems = append(problems, fmt.Errorf("node %d: %s", ids[i], r.answer.Detail))
		case r.answer.Cluster != 0 && r.hello.Version < core.OldestVersion:
			problems = append(problems, fmt.Errorf("node %d: the cluster is at version %d, but joining requires %d; "+
				"run `trine cluster raise`", ids[i], r.hello.Version, core.OldestVersion))
		case r.answer.Cluster != 0 && f.cluster != 0 && r.answer.Cluster != f.cluster:
			return found{}, nil, &core.Error{Op: "join cluster", Kind: core.Conflict, Detail: fmt.Sprintf(
				"the configured peers belong to different clusters (node %d is in cluster %016x, but another peer is in cluster %016x); "+
					"check --peers", ids[i], r.answer.Cluster, f.cluster)}
		case r.answer.Cluster != 0:
			f = found{cluster: r.answer.Cluster, voters: r.answer.Voters, addresses: r.answer.Addresses,
				born: r.hello.Version}
		default:
			p := r.answer.Peer
			born = min(born, r.hello.Knows)
			empty = append(empty, core.Member{Node: p.Node, Disk: p.Disk, InSync: true})
		}
	}
	if f.cluster != 0 {
		n.checkOwnAddress(f.addresses)
		return f, nil, nil
	}
	if len(empty) == len(ids)+1 {
		f = form(empty)
		f.born = born
		return f, nil, n.cfg.NoCluster
	}
	if err := refusals.judge(calls); err != nil {
		return found{}, nil, err
	}
	if n.cfg.NoCluster != nil && refusals.since.IsZero() && uptime.Since(n.began) > refusalMax {
		return found{}, nil, n.cfg.NoCluster // nobody there has one
	}
	return f, errors.Join(problems...), nil
}

// IDAtOtherAddress is logged by a new node whose ID the cluster associates with another address.
const IDAtOtherAddress = "the cluster has another address for this node ID"

// checkOwnAddress warns if a peer will dial this node at another IP address than its own. That can be a deliberate route,
// but usually a new machine has reused the ID of a lost one, and then it never gets a connection.
func (n *Node) checkOwnAddress(known []core.NodeAddress) {
	own, ownErr := netip.ParseAddrPort(n.cfg.Advertise)
	for _, a := range known {
		dialed, err := netip.ParseAddrPort(a.Address)
		if a.Node == n.self.Node && ownErr == nil && err == nil && dialed.Addr() != own.Addr() && !own.Addr().IsUnspecified() {
			n.log.Warn(IDAtOtherAddress, "dialed", a.Address, "own", n.cfg.Advertise,
				"hint", "give this node an unused ID and an empty data directory, or correct --peers on the other nodes and restart them")
		}
	}
}

// form derives the cluster that all these nodes form: each of them the same.
func form(voters []core.Member) found {
	slices.SortFunc(voters, func(a, b core.Member) int { return cmp.Compare(a.Node, b.Node) })
	disks := make([]uint64, len(voters))
	for i, v := range voters {
		disks[i] = uint64(v.Disk)
	}
	slices.Sort(disks)
	h := fnv.New64a()
	h.Write([]byte("trine cluster 1"))
	for _, d := range disks {
		h.Write(binary.BigEndian.AppendUint64(nil, d))
	}
	return found{cluster: h.Sum64() | 1, voters: voters}
}

// namedPeers gives the nodes named beside this one, in order.
func (n *Node) namedPeers() []core.NodeID {
	var ids []core.NodeID
	for id := range n.cfg.Peers {
		if id != n.self.Node {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// askJoin asks one peer for its cluster.
func (n *Node) askJoin(id core.NodeID, address string) (*core.JoinAnswer, wire.Hello, error) {
	h := n.hello(wire.ForJoin)
	h.Calls = id
	c, back, err := n.dialHello(address, h)
	if err != nil {
		return nil, back, err
	}
	defer c.Close()
	ask := &core.Join{Peer: n.self, Empty: true, Rack: n.cfg.Rack, Addresses: n.cfg.Addresses,
		Named: append(n.namedPeers(), n.self.Node)}
	slices.Sort(ask.Named)
	version, _ := back.Common()
	b, err := wire.AppendFrames(nil, version, core.LaneBulk, ask)
	if err == nil {
		_, err = c.Write(b)
	}
	if err != nil {
		return nil, back, err
	}
	m, err := readMessage(c, version)
	if err != nil {
		return nil, back, err
	}
	a, ok := m.(*core.JoinAnswer)
	if !ok || a.Peer != back.Peer {
		return nil, back, fmt.Errorf("unexpected response %T to a join request", m)
	}
	if a.Cluster != back.Cluster {
		return nil, back, errors.New("still forming or joining a cluster")
	}
	return a, back, nil
}

// answerJoin reads a Join and answers it. The connection has a deadline.
func (n *Node) answerJoin(c net.Conn, h wire.Hello) {
	defer c.Close()
	version, _ := h.Common()
	m, err := readMessage(c, version)
	if err != nil {
		return
	}
	var answer core.Message
	switch ask := m.(type) {
	case *core.Join:
		answer = n.judgeJoin(ask)
	case *core.Meet:
		answer = n.answerMeet(c, ask)
	default:
		return
	}
	if b, err := wire.AppendFrames(nil, version, core.LaneBulk, answer); err == nil {
		c.Write(b)
	}
}

func (n *Node) judgeJoin(ask *core.Join) *core.JoinAnswer {
	a := &core.JoinAnswer{Peer: n.self, Cluster: n.cluster.Load()}
	if a.Cluster == 0 && n.survived.Load() != nil {
		a.Kind, a.Detail = core.Unavailable, "waiting for the other surviving nodes to complete recovery"
		return a
	}
	if a.Cluster == 0 {
		mine := append(n.namedPeers(), n.self.Node)
		slices.Sort(mine)
		if !slices.Equal(mine, ask.Named) {
			a.Kind, a.Detail = core.Conflict, fmt.Sprintf("cannot form a cluster because the peer lists differ "+
				"(node %d has %v, node %d has %v); use the same --peers on all nodes",
				n.self.Node, mine, ask.Peer.Node, ask.Named)
		}
		return a
	}
	for _, i := range n.view.allNodes(false) {
		if i.Node == ask.Peer.Node && i.Alive && i.Disk != ask.Peer.Disk {
			// Were it linked now, its former run would look alive and could not be fenced.
			a.Kind, a.Detail = core.Unavailable, fmt.Sprintf("node %d is still registered as running with "+
				"disk %016x; stop the process that uses that disk first", i.Node, uint64(i.Disk))
			return a
		}
	}
	a.Voters, a.Addresses = n.voters(), n.peers.addresses()
	if len(a.Voters) == 0 {
		a.Kind, a.Detail = core.Unavailable, "the metadata voters are not known yet"
	}
	return a
}

// voters gives the first voters where this run found them, else those of the view.
func (n *Node) voters() []core.Member {
	n.mu.Lock()
	vs := n.found.voters
	n.mu.Unlock()
	if vs != nil {
		return vs
	}
	for _, i := range n.view.allNodes(false) {
		if i.Voter {
			vs = append(vs, core.Member{Node: i.Node, Disk: i.Disk, InSync: true})
		}
	}
	return vs
}

// readMessage reads one message that stands alone on a connection.
func readMessage(c net.Conn, version uint8) (core.Message, error) {
	var a wire.Assembler
	for {
		b := make([]byte, wire.HeaderSize) // the assembler refers to earlier frames
		if _, err := io.ReadFull(c, b); err != nil {
			return nil, err
		}
		_, size, need, err := wire.Cut(b, version, core.LaneBulk)
		if err != nil {
			return nil, err
		}
		size += need
		b = append(b, make([]byte, size-wire.HeaderSize)...)
		if _, err := io.ReadFull(c, b[wire.HeaderSize:]); err != nil {
			return nil, err
		}
		f, _, _, err := wire.Cut(b, version, core.LaneBulk)
		if err != nil {
			return nil, err
		}
		if m, err := a.Add(f); m != nil || err != nil {
			return m, err
		}
	}
}
