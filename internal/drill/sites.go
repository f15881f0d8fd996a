package drill

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"trine/internal/admin/health"
)

// SiteOptions describes two sites and their load.
type SiteOptions struct {
	Program string `json:"-"`
	Address string `json:"-"` // node N listens on this address plus N in site A, and plus 100+N in site B
	Profile bool   `json:"-"` // a site with one node serves profiles on port 6060

	Nodes     int           `json:"nodes"`   // in each site
	Streams   int           `json:"streams"` // queues and partitions of all protocols together
	Rate      int           `json:"rate"`    // messages per second, spread evenly over the streams
	RoundTrip time.Duration `json:"round_trip_ns"`

	rocket rocketLibrary // set by tests
}

const (
	siteStreamsMin = 6 // two for each protocol
	roundTripMax   = 2 * time.Second

	siteBOffset  = 100
	portBetween  = "15673" // of the proxy through which the other site reaches a node's HTTP listener
	linkName     = "drill"
	linkPath     = "/api/trine/v1/links/" + linkName
	siteStepMax  = 3 * time.Minute // for any step, such as a command or the initial copy
	pollInterval = 50 * time.Millisecond
)

func (o *SiteOptions) validate() error {
	switch {
	case o.Nodes < 1 || o.Nodes > maxNodes:
		return fmt.Errorf("invalid --nodes %d (use 1 to %d)", o.Nodes, maxNodes)
	case o.Streams < siteStreamsMin:
		return fmt.Errorf("invalid --streams %d: the minimum is %d", o.Streams, siteStreamsMin)
	case o.RoundTrip < 0 || o.RoundTrip > roundTripMax:
		return fmt.Errorf("invalid --round-trip %v (use 0s to %v)", o.RoundTrip, roundTripMax)
	}
	return nil
}

// site is one of two clusters.
type site struct {
	*local
	name    string
	proxies []*Proxy // from the other site to each node
}

// Sites is two clusters that reach each other through proxies. Site A is the primary at first.
type Sites struct {
	o                SiteOptions
	primary, standby *site
}

// StartSites starts two clusters without a link, with data and logs below dir.
func StartSites(ctx context.Context, o SiteOptions, dir string) (_ *Sites, err error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	s := &Sites{o: o}
	if s.primary, err = startSite(ctx, &o, dir, "A", 0); err != nil {
		return nil, err
	}
	if s.standby, err = startSite(ctx, &o, dir, "B", siteBOffset); err != nil {
		s.primary.close()
		return nil, err
	}
	return s, nil
}

func startSite(ctx context.Context, o *SiteOptions, dir, name string, offset byte) (*site, error) {
	c, err := newLocal(o.Address, setup{topology: Topology{Nodes: o.Nodes}})
	if err != nil {
		return nil, err
	}
	if !c.base.IsLoopback() || int(c.base[3])+siteBOffset+11*maxNodes > 255 {
		return nil, fmt.Errorf("invalid --address %q: expected a loopback address whose last octet is at most %d",
			o.Address, 255-siteBOffset-11*maxNodes)
	}
	c.base[3] += offset
	dir = filepath.Join(dir, "site-"+name)
	if err := os.Mkdir(dir, 0o750); err != nil {
		return nil, fmt.Errorf("create the directory of site %s: %w", name, err)
	}
	replicas := min(o.Nodes, nodes)
	flags := []string{"--kafka-replicas", fmt.Sprint(replicas), "--kafka-min-in-sync", fmt.Sprint(replicas/2 + 1)}
	if o.Profile && o.Nodes == 1 {
		flags = append(flags, "--pprof", net.JoinHostPort(c.host(1), "6060"))
	}
	if err := c.launch(o.Program, dir, 1, flags...); err != nil {
		return nil, err
	}
	if _, err := serving(ctx, c, readyMax); err != nil {
		return nil, fmt.Errorf("site %s: %w", name, err)
	}
	c.client.Timeout = siteStepMax
	s := &site{local: c, name: name}
	for _, n := range firstNodes(o.Nodes) {
		p, err := NewProxy(net.JoinHostPort(c.host(n), portBetween), c.Address(n, HTTP))
		if err != nil {
			s.close()
			return nil, err
		}
		p.Delay(o.RoundTrip/2, o.RoundTrip/2)
		s.proxies = append(s.proxies, p)
	}
	return s, nil
}

func (s *site) close() {
	s.Close()
	for _, p := range s.proxies {
		p.Close()
	}
}

// Close stops all processes.
func (s *Sites) Close() {
	s.primary.close()
	s.standby.close()
}

// StopStandby kills the second site, for a load without a link. Clients could otherwise connect to it and stay there.
func (s *Sites) StopStandby() { s.standby.kill() }

// PIDs returns the process IDs of both sites.
func (s *Sites) PIDs() (primary, standby []int) {
	for _, n := range firstNodes(s.o.Nodes) {
		primary, standby = append(primary, s.primary.procs[n].PID()), append(standby, s.standby.procs[n].PID())
	}
	return primary, standby
}

// Hosts returns the IP address of the first node of each site.
func (s *Sites) Hosts() (primary, standby string) { return s.primary.host(1), s.standby.host(1) }

// urls returns the addresses at which the other site reaches s.
func (s *site) urls() (all []string) {
	for _, p := range s.proxies {
		all = append(all, "http://"+p.Addr())
	}
	return all
}

// Link creates the standby link, and waits for the initial copy.
func (s *Sites) Link(ctx context.Context) error {
	spec := map[string]any{"name": linkName, "kind": "standby", "user": "guest", "password": "guest",
		"from": s.primary.urls(), "advertise": s.standby.urls()}
	if err := s.standby.call(ctx, 1, "POST", "/api/trine/v1/links", nil, spec, nil); err != nil {
		return fmt.Errorf("create the link: %w", err)
	}
	_, err := s.AwaitCopy(ctx)
	return err
}

// AwaitCopy waits until the standby reports that it has everything that was written before the call. It returns the
// time that this took.
func (s *Sites) AwaitCopy(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	err := poll(ctx, "wait for site "+s.standby.name+" to catch up", func() error {
		status, err := s.standby.linkStatus(ctx)
		if err == nil && (!status.Ready || !status.copiedBefore().After(began)) {
			err = fmt.Errorf("phase %s, ready %v, lag %d ms, backlog %d, error %q", status.Phase, status.Ready, status.LagMs,
				status.Backlog, status.Error)
		}
		return err
	})
	return time.Since(began), err
}

// linkStatus is a site's status of the link, with the time at which it was requested.
type linkStatus struct {
	health.LinkStatus
	asked time.Time
}

func (s *site) linkStatus(ctx context.Context) (linkStatus, error) {
	status := linkStatus{asked: time.Now()}
	err := s.call(ctx, 1, "GET", linkPath, nil, nil, &status.LinkStatus)
	return status, err
}

// copiedBefore returns a time before which, according to the status, every write is on the standby.
func (s *linkStatus) copiedBefore() time.Time {
	if s.LagMs < 0 {
		return time.Time{}
	}
	return s.asked.Add(-time.Duration(s.LagMs+1) * time.Millisecond) // the lag is rounded
}

// command runs a command of the link, such as "switch".
func (s *site) command(ctx context.Context, verb string, result any) error {
	if err := s.call(ctx, 1, "POST", linkPath+"/"+verb, nil, struct{}{}, result); err != nil {
		return fmt.Errorf("%s in site %s: %w", verb, s.name, err)
	}
	return nil
}

// kill kills all nodes at once.
func (s *site) kill() { s.processes().Kill() }

// restart starts all nodes, and waits until the site has found out that the other one was promoted.
func (s *site) restart(ctx context.Context) error {
	if err := s.processes().Start(); err != nil {
		return err
	}
	return poll(ctx, "wait for site "+s.name+" to fence itself", func() error {
		status, err := s.linkStatus(ctx)
		if err == nil && (status.Stale || status.Phase != "fenced") {
			err = fmt.Errorf("the link is in phase %q on node %d", status.Phase, status.Node)
		}
		return err
	})
}

// checkCrashes returns an error if a process has exited unexpectedly.
func (s *Sites) checkCrashes() error {
	var errs []error
	for _, c := range []*site{s.primary, s.standby} {
		for _, n := range c.Crashed() {
			errs = append(errs, fmt.Errorf("node %d of site %s crashed", n, c.name))
		}
	}
	return errors.Join(errs...)
}

// bothSites numbers the nodes of two sites consecutively, for clients that know all of them.
type bothSites struct {
	*local
	second *local
}

func (b bothSites) Address(node int, service string) string {
	if node > b.joined {
		return b.second.Address(node-b.joined, service)
	}
	return b.local.Address(node, service)
}

// writableNodes returns the nodes whose health check reports that their site is the primary.
func (b bothSites) writableNodes(ctx context.Context) (writable []int) {
	for i, c := range []*local{b.local, b.second} {
		for _, n := range firstNodes(c.joined) {
			if c.call(ctx, n, "GET", "/readyz", url.Values{"role": {"primary"}}, nil, nil) == nil {
				writable = append(writable, i*b.joined+n)
			}
		}
	}
	return writable
}

// poll calls check until it succeeds. After siteStepMax, it returns the last error.
func poll(ctx context.Context, what string, check func() error) error {
	for deadline := time.Now().Add(siteStepMax); ; sleep(ctx, pollInterval) {
		switch err := check(); {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case time.Now().After(deadline):
			return fmt.Errorf("%s: timed out after %v: %w", what, siteStepMax, err)
		}
	}
}
