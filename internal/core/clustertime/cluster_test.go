package clustertime

import (
	"testing"

	"trine/internal/core"
)

const (
	second core.Stamp = 1000
	minute            = 60 * second
	hour              = 60 * minute
	year              = 365 * 24 * hour
	epoch             = 56 * year // the true time at which a test begins
)

// cluster passes heartbeats between keepers once per second.
type cluster struct {
	t     *testing.T
	now   core.Stamp // the true time
	nodes []*machine
}

type machine struct {
	c                   *cluster
	keeper              *Keeper // nil while it is down
	skew, delay         core.Stamp
	isolated, released  bool // released: it sends the heartbeats of 0.9.0
	boot                string
	bootedAt, startedAt core.Stamp
	disk                []byte
	peers               map[*Keeper]*Peer
}

// newCluster starts a node for each error of a system clock.
func newCluster(t *testing.T, skews ...core.Stamp) *cluster {
	c := &cluster{t: t, now: epoch}
	for _, skew := range skews {
		m := &machine{c: c, skew: skew}
		c.nodes = append(c.nodes, m)
		m.reboot()
	}
	c.run(3 * second)
	return c
}

func (m *machine) read() core.Now {
	return core.Now{Mono: core.Time(m.c.now-m.startedAt) * core.Millisecond, Wall: m.c.now + m.skew}
}

func (m *machine) now() core.Now { return m.keeper.Clock().At(m.read()) }

func (m *machine) reboot() {
	m.boot, m.bootedAt = m.boot+"x", m.c.now-minute
	m.restart()
}

func (m *machine) restart() {
	saved, err := Decode(m.disk)
	if err != nil {
		m.c.t.Fatal(err)
	}
	m.startedAt, m.peers = m.c.now-second, map[*Keeper]*Peer{}
	m.keeper = New(Config{Saved: saved, Boot: m.boot, Origin: core.Time(m.startedAt-m.bootedAt) * core.Millisecond, Earliest: 50 * year}, m.read())
}

func (m *machine) beat() {
	heard := Cluster{Single: len(m.c.nodes) == 1}
	for _, other := range m.c.nodes {
		if p := m.peers[other.keeper]; p != nil && p.Recent(m.read().Mono) {
			heard.Peers = append(heard.Peers, p)
		}
	}
	heard.Quorum = 2*(len(heard.Peers)+1) > len(m.c.nodes)
	m.keeper.Update(m.read(), heard)
	if s := m.keeper.Save(); s != nil {
		m.disk = s.Encode()
	}
	b := core.Beat{Sent: m.read().Mono - core.Time(m.delay)*core.Millisecond, Wall: m.now().Wall - m.delay, Clock: m.keeper.Report()}
	if m.released {
		b.Wall, b.Clock = m.read().Wall, core.ClockReport{}
	}
	for _, other := range m.c.running() {
		if other == m || m.isolated || other.isolated {
			continue
		}
		if other.peers[m.keeper] == nil {
			other.peers[m.keeper] = &Peer{}
		}
		roundTrip := core.Time(m.delay+other.delay) * core.Millisecond
		other.peers[m.keeper].ObserveAnswer(&core.BeatAnswer{Sent: other.read().Mono - roundTrip})
		other.peers[m.keeper].Observe(other.read().Mono, &b)
	}
}

func (c *cluster) running() (nodes []*machine) {
	for _, m := range c.nodes {
		if m.keeper != nil {
			nodes = append(nodes, m)
		}
	}
	return nodes
}

func (c *cluster) run(d core.Stamp) {
	for range d / second {
		c.now += second
		for _, m := range c.running() {
			m.beat()
		}
	}
}

// setClocks sets the error of all system clocks.
func (c *cluster) setClocks(skew core.Stamp) {
	for _, m := range c.nodes {
		m.skew = skew
	}
}

// sleep pauses all machines, which then correct their system clocks. Their times since boot omit the pause.
func (c *cluster) sleep(d core.Stamp) {
	c.now += d
	for _, m := range c.nodes {
		m.bootedAt, m.startedAt = m.bootedAt+d, m.startedAt+d
	}
}

// startAll restarts or reboots all nodes after a downtime.
func (c *cluster) startAll(downtime core.Stamp, start func(*machine)) {
	c.now += downtime
	for _, m := range c.nodes {
		start(m)
	}
	c.run(3 * second)
}

// expect checks how far the node's cluster time is ahead of the true time.
func (m *machine) expect(ahead core.Stamp, doubt core.ClockDoubt) {
	m.c.t.Helper()
	if now := m.now(); now.Wall-m.c.now != ahead || now.Doubt() != doubt {
		m.c.t.Fatalf("time is %d ms ahead and %s, want %d ms and %s", now.Wall-m.c.now, now.Doubt(), ahead, doubt)
	}
}

func (c *cluster) expect(ahead core.Stamp, doubt core.ClockDoubt) {
	c.t.Helper()
	for _, m := range c.running() {
		m.expect(ahead, doubt)
	}
}

// expectAge checks the age that all nodes compute for a timestamp.
func (c *cluster) expectAge(stamp, least, most core.Stamp) {
	c.t.Helper()
	for _, m := range c.running() {
		const long = 10_000 * year
		if age := long - core.Stamp(m.now().Remaining(stamp, int64(long))); age < least || age > most {
			c.t.Fatalf("age is %d ms, want %d to %d", age, least, most)
		}
	}
}

// expectHistoryKept checks whether the nodes postpone the deletion of history.
func (c *cluster) expectHistoryKept(want bool) {
	c.t.Helper()
	for _, m := range c.running() {
		equal(c.t, "offsets are kept", m.now().Cutoff(1) < epoch, want)
		equal(c.t, "records are kept", m.now().RetentionCutoff(1) < epoch, want)
	}
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}
