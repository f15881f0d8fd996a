package drill

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"trine/internal/admin/health"
	"trine/internal/launch"
	"trine/internal/node/secret"
	"trine/internal/service/tier/s3/s3test"
)

// portPeers is where a node, and the proxies to it, listen for other nodes. Other people's
// brokers have more than one such port: portsBetween of them, from this one on.
const (
	portPeers    = 7400
	portsBetween = 3
)

// endMax is how long a node may take to stop in order.
const endMax = 12 * time.Second

// local is a cluster of processes of this program, with a proxy for each ordered pair.
type local struct {
	base  net.IP
	apart int // how far the ports between nodes are from one node to the next
	setup
	dir     string
	joined  int // nodes 1 to joined have been started
	procs   [maxNodes + 1]*launch.Process
	crashed [maxNodes + 1]atomic.Bool            // since the last call of Crashed
	proxies [maxNodes + 1][maxNodes + 1][]*Proxy // from, to, of each port
	client  http.Client
	bucket  *s3test.Server // with setup.tiered
}

// setup is what must be known about a cluster before it starts.
type setup struct {
	topology   Topology
	volatile   bool // the end of a node's process is a power cut
	diskFaults bool // nodes obey SetDisk
	tiered     bool // nodes have a bucket
	mqtt       bool // nodes listen for MQTT clients
	stomp      bool // nodes listen for STOMP clients
	replicated bool // the cluster has the default number of replicas, instead of one
}

// StartLocal starts three nodes on base+1 .. base+3, the proxies on base+10*from+to,
// with data and logs below dir, and waits until all serve.
func StartLocal(ctx context.Context, program, dir, base string) (Cluster, error) {
	return startLocal(ctx, program, dir, base, setup{})
}

func startLocal(ctx context.Context, program, dir, base string, s setup) (Cluster, error) {
	own := []string{"--kafka-replicas", fmt.Sprint(s.topology.replicas()), "--kafka-min-in-sync", "2"}
	if s.volatile {
		own = append(own, "--unsafe-volatile-writes")
	}
	c, err := newLocal(base, s)
	if err != nil {
		return nil, err
	}
	if !c.base.IsLoopback() { // others could join
		name := filepath.Join(dir, "secret")
		if err := os.WriteFile(name, []byte(secret.New()), 0o600); err != nil {
			return nil, err
		}
		own = append(own, "--secret-file", name)
	}
	if s.tiered {
		if c.bucket, err = s3test.Start(); err != nil {
			return nil, err
		}
		own = slices.Concat(own, c.bucket.Flags(), []string{"--tier-upload-interval", "1s", "--unsafe-tier-fast"})
	}
	if err := c.launch(program, dir, 1, own...); err != nil {
		return nil, err
	}
	return serving(ctx, c, 30*time.Second)
}

func newLocal(base string, s setup) (*local, error) {
	c := &local{setup: s, base: net.ParseIP(base).To4(), client: http.Client{Timeout: 3 * time.Second}}
	if c.base == nil || int(c.base[3])+11*max(s.topology.size(), 5) > 255 {
		return nil, fmt.Errorf("invalid address %q: expected an IPv4 address whose last octet is low enough to leave room for the addresses of the nodes and proxies", base)
	}
	return c, nil
}

// launch starts the processes, with proxies for as many ports as they need between them, and
// with more arguments of their own. Where that fails, nothing runs.
func (c *local) launch(program, dir string, between int, own ...string) error {
	t := c.topology
	c.dir, c.joined = dir, t.size()
	if t.Grow {
		c.joined = nodes
	}
	for from := 1; from <= t.size(); from++ {
		if c.diskFaults {
			if err := c.SetDisk(from, ""); err != nil {
				c.Close()
				return err
			}
		}
		for to := 1; to <= c.joined; to++ {
			if to == from {
				continue
			}
			for i := range between {
				p, err := NewProxy(net.JoinHostPort(c.host(10*from+to), fmt.Sprint(portPeers+i)),
					net.JoinHostPort(c.host(to), fmt.Sprint(c.portOf(to)+i)))
				if err != nil {
					c.Close()
					return err
				}
				if t.zone(from) != t.zone(to) {
					p.Delay(t.Latency, t.Latency)
				}
				c.proxies[from][to] = append(c.proxies[from][to], p)
			}
		}
		peers := launch.Peers(from, c.joined, func(to int) string { return c.proxies[from][to][0].Addr() })
		c.procs[from] = c.process(program, dir, from, peers, own)
	}
	if err := c.processes().Start(); err != nil {
		c.Close()
		return err
	}
	return nil
}

// processes returns the processes of the nodes that have joined.
func (c *local) processes() launch.Cluster { return c.procs[1 : c.joined+1] }

func (c *local) process(program, dir string, node int, peers, own []string) *launch.Process {
	var args []string
	if node > c.topology.dataNodes() {
		args = append(args, "--roles", "witness")
	}
	if c.topology.Zones > 0 {
		args = append(args, "--rack", zoneName(c.topology.zone(node)))
	}
	if c.diskFaults {
		args = append(args, "--unsafe-disk-faults", faultFile(dir, node))
	}
	var enable []string
	if c.mqtt {
		enable = []string{MQTT}
	}
	if c.stomp {
		enable = append(enable, "stomp")
	}
	p := launch.Node{ID: node, Host: c.host(node), Data: dataDir(dir, node), Peers: peers, Enable: enable,
		Overrides: map[string]string{"listen": net.JoinHostPort(c.host(node), fmt.Sprint(c.portOf(node)))},
	}.Process(program, append(args, own...)...)
	p.Env = append(p.Env, launch.CrashOnPanic)
	if !c.replicated {
		p.Env = append(p.Env, launch.Unreplicated)
	}
	if c.bucket != nil {
		p.Env = append(p.Env, c.bucket.Env()...)
	}
	p.OnCrash = func(*os.ProcessState) { c.crashed[node].Store(true) }
	return p
}

func dataDir(dir string, node int) string { return filepath.Join(dir, fmt.Sprintf("node-%d", node)) }

// portOf is the first port on which a node listens for others.
func (c *local) portOf(node int) int { return portPeers + c.apart*node }

func (c *local) host(i int) string {
	return net.IPv4(c.base[0], c.base[1], c.base[2], c.base[3]+byte(i)).String()
}

func (c *local) Address(node int, service string) string {
	return launch.Address(c.host(node), service)
}

func (c *local) Signal(node int, s syscall.Signal) { c.procs[node].Signal(s) }

func (c *local) End(node int, s syscall.Signal) {
	_ = launch.Cluster{c.procs[node]}.Stop(s, endMax) // the drill judges messages, not exit codes
}

func (c *local) Gone(node int) bool { return c.procs[node].PID() == 0 }

func (c *local) Start(node int) error { return c.procs[node].Start() }

func (c *local) Program(node int) string { return c.procs[node].Program }

func (c *local) Use(node int, program string) { c.procs[node].Program = program }

func (c *local) Link(node int, s State) error {
	var errs []error
	for o := 1; o <= c.joined; o++ {
		for _, p := range slices.Concat(c.proxies[node][o], c.proxies[o][node]) {
			errs = append(errs, p.Set(s))
		}
	}
	return errors.Join(errs...)
}

func (c *local) Hold(node int, d time.Duration) {
	for o := 1; o <= c.joined; o++ {
		for _, p := range c.proxies[node][o] {
			p.Delay(d, 0)
		}
		for _, p := range c.proxies[o][node] {
			p.Delay(0, d)
		}
	}
}

func (c *local) Close() {
	var procs launch.Cluster
	for _, p := range c.procs {
		if p != nil {
			procs = append(procs, p)
		}
	}
	procs.Kill()
	if c.bucket != nil {
		c.bucket.Close()
	}
	for from := range c.proxies {
		for _, to := range c.proxies[from] {
			for _, p := range to {
				p.Close()
			}
		}
	}
}

func (c *local) Crashed() (all []int) {
	for n := 1; n <= c.joined; n++ {
		if c.crashed[n].Swap(false) {
			all = append(all, n)
		}
	}
	return all
}

// call asks one node over HTTP.
func (c *local) call(ctx context.Context, node int, method, path string, q url.Values, body, answer any) error {
	response, err := c.open(ctx, node, method, path, q, body)
	if err != nil {
		return err
	}
	defer response.Close()
	if answer == nil {
		return nil
	}
	return json.NewDecoder(response).Decode(answer)
}

// open sends an HTTP request to one node, and returns the body of a successful response.
func (c *local) open(ctx context.Context, node int, method, path string, q url.Values, body any) (io.ReadCloser, error) {
	var b io.Reader
	if body != nil {
		j, err := json.Marshal(body)
		if err != nil {
			return nil, err
		}
		b = bytes.NewReader(j)
	}
	u := "http://" + c.Address(node, HTTP) + path
	if len(q) > 0 {
		u += "?" + q.Encode()
	}
	r, err := http.NewRequestWithContext(ctx, method, u, b)
	if err != nil {
		return nil, err
	}
	r.SetBasicAuth("guest", "guest")
	resp, err := c.client.Do(r)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode/100 != 2 {
		defer resp.Body.Close()
		said, _ := io.ReadAll(io.LimitReader(resp.Body, 300))
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, bytes.TrimSpace(said))
	}
	return resp.Body, nil
}

// ask asks the first node that answers.
func (c *local) ask(ctx context.Context, method, path string, q url.Values, body, answer any) (err error) {
	for n := 1; n <= c.joined; n++ {
		if err = c.call(ctx, n, method, path, q, body, answer); err == nil {
			return nil
		}
	}
	return err
}

// CatalogLeader waits until some node says who leads.
func (c *local) CatalogLeader(ctx context.Context) (int, error) {
	end := time.Now().Add(healthyMax)
	for time.Now().Before(end) && ctx.Err() == nil {
		for n := 1; n <= c.joined; n++ {
			var all []health.Node
			if c.call(ctx, n, "GET", "/api/trine/v1/nodes", nil, nil, &all) != nil {
				continue
			}
			for _, n := range all {
				if n.Leads {
					return int(n.Node), nil
				}
			}
		}
		sleep(ctx, 50*time.Millisecond)
	}
	return 0, errors.New("no metadata leader is elected")
}

func (c *local) Find(ctx context.Context, part string) (Stream, error) {
	all, err := c.streams(ctx, 0, part)
	if err != nil {
		return Stream{}, err
	}
	if len(all) == 0 {
		return Stream{}, fmt.Errorf("no queue or partition matches %q", part)
	}
	return all[0], nil
}

// streams lists those with part in their names, as one node, or any, sees them.
func (c *local) streams(ctx context.Context, node int, part string) (found []Stream, err error) {
	var all []health.Stream
	if node > 0 {
		err = c.call(ctx, node, "GET", "/api/trine/v1/streams", nil, nil, &all)
	} else {
		err = c.ask(ctx, "GET", "/api/trine/v1/streams", nil, nil, &all)
	}
	for _, s := range all {
		if !strings.Contains(s.Name, part) {
			continue
		}
		f := Stream{Name: s.Name, Mode: s.Mode, Leader: int(s.Leader), InSync: s.InSync, Changing: s.Changing}
		for _, m := range s.Members {
			f.Nodes = append(f.Nodes, int(m.Node))
		}
		found = append(found, f)
	}
	return found, err
}

// Lead asks for another order of the stream's nodes. A Raft group hands over when
// its first node changes, so one that prefers the node already is turned away first.
// Node 0 means any leader.
func (c *local) Lead(ctx context.Context, part string, node int) error {
	for near := node; near != 0; {
		s, err := c.Find(ctx, part)
		if err == nil {
			node, err = c.replicaNear(&s, near)
		}
		if err == nil && s.Leader == node && c.topology.size() > nodes {
			return c.prefer(ctx, &s, node) // so that the balancer leaves it there
		}
		if err == nil && s.Leader == node {
			return nil
		}
		if err == nil && s.Mode == "majority" && s.Leader > 0 {
			err = c.prefer(ctx, &s, s.Leader)
		}
		if err == nil {
			err = c.prefer(ctx, &s, node)
		}
		for again := time.Now().Add(leadAgain); err == nil && time.Now().Before(again) && ctx.Err() == nil; {
			sleep(ctx, 20*time.Millisecond)
			if now, e := c.Find(ctx, part); e == nil && now.Leader == node {
				return nil
			}
		}
		if sleep(ctx, 20*time.Millisecond); ctx.Err() != nil {
			return fmt.Errorf("transfer leadership of %q to node %d (current leader: %d): %w", part, near, s.Leader,
				errors.Join(err, ctx.Err()))
		}
	}
	return nil
}

// leadAgain is when a leadership that did not move is asked for again.
const leadAgain = 700 * time.Millisecond

// prefer moves a stream to the same nodes, with one of them first.
func (c *local) prefer(ctx context.Context, s *Stream, first int) error {
	to := []int{first}
	for _, n := range s.Nodes {
		if n != first {
			to = append(to, n)
		}
	}
	return c.move(ctx, s.Name, to[:max(1, len(s.Nodes))])
}

func (c *local) move(ctx context.Context, stream string, to []int) error {
	return c.ask(ctx, "POST", "/api/trine/v1/move", url.Values{"name": {stream}}, map[string]any{"nodes": to}, nil)
}

// Policy puts a policy and waits until every node knows it.
func (c *local) Policy(ctx context.Context, name, pattern string, definition map[string]any) error {
	path := "/api/policies/%2F/" + name
	err := c.ask(ctx, "PUT", path, nil,
		map[string]any{"pattern": pattern, "definition": definition, "apply-to": "all"}, nil)
	for n := 1; n <= c.joined && err == nil; n++ {
		for n <= c.topology.dataNodes() && c.call(ctx, n, "GET", path, nil, nil, nil) != nil {
			if sleep(ctx, 10*time.Millisecond); ctx.Err() != nil {
				return fmt.Errorf("wait for policy %q on node %d: %w", name, n, ctx.Err())
			}
		}
	}
	return err
}

func (c *local) Alter(ctx context.Context, node int, name string, ch Change) error {
	return c.call(ctx, node, "PATCH", "/api/trine/v1/streams", url.Values{"name": {name}}, ch, nil)
}

// Healthy waits until every node serves and sees the streams as they are wanted.
func (c *local) Healthy(ctx context.Context, wants []Want) error {
	var why error
	for {
		err := c.healthy(ctx, wants)
		if err == nil {
			return nil
		}
		if why == nil || ctx.Err() == nil { // a check that the deadline interrupted explains nothing
			why = err
		}
		if sleep(ctx, time.Duration(10*c.joined)*time.Millisecond); ctx.Err() != nil {
			return why
		}
	}
}

func (c *local) healthy(ctx context.Context, wants []Want) error {
	for n := 1; n <= c.joined; n++ {
		if err := c.call(ctx, n, "GET", "/readyz", url.Values{"drained": {"ok"}}, nil, nil); err != nil {
			return fmt.Errorf("node %d is not healthy: %w", n, err)
		}
		if len(wants) == 0 {
			continue
		}
		all, err := c.streams(ctx, n, "")
		if err != nil {
			return err
		}
		for _, w := range wants {
			if err := c.checkStreams(all, w); err != nil {
				return fmt.Errorf("node %d reports: %w", n, err)
			}
		}
	}
	return nil
}

// matching returns the streams that w refers to.
func (w *Want) matching(all []Stream) []Stream {
	return slices.DeleteFunc(slices.Clone(all), func(s Stream) bool { return !strings.Contains(s.Name, w.Part) })
}

// met says what of the wanted streams is not as it shall be.
func (w *Want) met(all []Stream) error {
	found := w.matching(all)
	for _, s := range found {
		switch {
		case s.Leader == 0:
			return fmt.Errorf("%q has no leader", s.Name)
		case s.InSync < w.Copies:
			return fmt.Errorf("only %d of %d replicas of %q are in sync", s.InSync, w.Copies, s.Name)
		case w.Leader != 0 && s.Leader != w.Leader:
			return fmt.Errorf("the leader of %q is node %d, expected node %d", s.Name, s.Leader, w.Leader)
		case w.Mode != "" && (s.Mode != w.Mode || s.Changing):
			return fmt.Errorf("%q has not finished changing to replication mode %s (current mode: %s)", s.Name, w.Mode, s.Mode)
		}
	}
	if len(found) == 0 {
		return fmt.Errorf("no queue or partition matches %q", w.Part)
	}
	return nil
}
