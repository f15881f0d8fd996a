package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Options are what a drill is asked for.
type Options struct {
	Program string   // this program
	Modes   []string // empty: kafka-insync, kafka-majority, amqp-quorum
	Faults  []string // empty: kill
	All     bool     // the whole table, whatever Modes and Faults say
	Rate    int      // messages a second, of all modes that share a cluster together
	Runs    int      // injections of each fault; in the whole table fewer of what is not judged
	Hold    time.Duration
	Silence time.Duration // how long pauses, cuts and resets last; 0: 5 s
	Older   string        // a program of an earlier release, which the nodes run first
	Peer    string        // a program whose broker is drilled in place of Trine: see PeerHelp
	Keep    string        // directory where data and logs stay; "": removed, unless a run was invalid or broke a promise
	Address string        // nodes listen on the three that follow
	Said    func(line string)

	Duration       time.Duration // how long partial faults last; 0: 10 s
	Topology       Topology      // for partial faults
	MetadataLeader bool          // partial faults break the node that leads the metadata

	// Availability selects the conditions for a comparison between brokers: Kafka and AMQP 0-9-1 clients have their
	// default settings, a killed node also stays down for Silence, each injection has an Impact, and the load ends
	// with the fault.
	Availability bool

	broker string        // the peer's name
	rocket rocketLibrary // set by tests
}

// Run carries out all series, one after the other. A cluster is used for several, and
// made anew after one that left it unhealthy.
func Run(ctx context.Context, o Options) ([]Result, error) {
	if err := errors.Join(o.check(), o.checkPeer(ctx)); err != nil {
		return nil, err
	}
	d := driller{o: &o, dir: o.Keep, keep: o.Keep != ""}
	if d.dir == "" {
		made, err := os.MkdirTemp("", "trine-drill-")
		if err != nil {
			return nil, err
		}
		d.dir = made
	}
	defer func() {
		d.drop()
		if !d.keep {
			os.RemoveAll(d.dir)
		}
	}()
	var all []Result
	for _, f := range o.fleets() {
		d.drop()
		for _, power := range []bool{false, true} {
			for _, fault := range f.faults {
				if faultNamed(fault).Power != power {
					continue
				}
				for _, fit := range o.parts(f.only(fault), fault) {
					all = append(all, d.series(ctx, fit, fault)...)
				}
				if ctx.Err() != nil {
					return all, ctx.Err()
				}
			}
		}
	}
	return all, nil
}

func (o *Options) check() error {
	if len(o.Faults) == 0 {
		o.Faults = []string{"kill"}
	}
	for _, f := range o.Faults {
		if faultNamed(f) == nil {
			return fmt.Errorf("unknown fault %q; see trine drill run --help", f)
		}
	}
	if len(o.Modes) == 0 {
		o.Modes = slices.DeleteFunc([]string{"kafka-insync", "kafka-majority", "amqp-quorum"}, func(m string) bool {
			return !slices.ContainsFunc(o.Faults, modeNamed(m).uses)
		})
	}
	for _, m := range o.Modes {
		if modeNamed(m) == nil {
			return fmt.Errorf("unknown mode %q; see trine drill run --help", m)
		}
	}
	if swaps := slices.ContainsFunc(o.Faults, func(f string) bool { return faultNamed(f).Swaps }); swaps && o.Older == "" {
		return errors.New("the upgrade and downgrade faults require --upgrade-from PROGRAM")
	} else if !swaps && o.Older != "" {
		return errors.New("--upgrade-from applies only to the upgrade and downgrade faults")
	} else if swaps {
		if err := checkUpgradeSource(o.Older); err != nil {
			return fmt.Errorf("invalid --upgrade-from %s: %w", o.Older, err)
		}
	}
	for _, m := range o.Modes {
		if !slices.ContainsFunc(o.Faults, modeNamed(m).uses) {
			return fmt.Errorf("fault %q does not support mode %q (use %s)", o.Faults[0], m, modesFor(o.Faults[0]))
		}
	}
	if o.Silence == 0 {
		o.Silence = brokenFor
	}
	if o.Said == nil {
		o.Said = func(string) {}
	}
	if o.Rate < 1 {
		return fmt.Errorf("invalid --rate %v: it must be at least 1", o.Rate)
	}
	if o.Runs < 1 {
		return fmt.Errorf("invalid --runs %d: it must be at least 1", o.Runs)
	}
	return o.checkPartial()
}

func modesFor(fault string) string {
	var names []string
	for _, m := range Modes {
		if m.uses(fault) {
			names = append(names, m.Name)
		}
	}
	return strings.Join(names, ", ")
}

// driller owns the cluster in use.
type driller struct {
	o     *Options
	dir   string
	keep  bool // dir stays
	c     Cluster
	setup setup  // of c
	used  bool   // c has had a partial fault, so a node of Trine may be on probation
	at    string // where the cluster's data is
	count int
	made  int
}

// seriesMax is how many series one cluster serves.
const seriesMax = 12

// series carries one out, in the cluster that is there if it fits.
func (d *driller) series(ctx context.Context, f fleet, fault string) []Result {
	kind := faultNamed(fault)
	need := setup{topology: d.o.Topology, volatile: kind.Power, diskFaults: kind.Disk, tiered: kind.Bucket,
		mqtt: slices.ContainsFunc(f.modes, (*Mode).usesMQTT)}
	if d.o.Peer != "" && d.setup.diskFaults {
		need.diskFaults = true // a peer starts slowly, so its cluster is kept if possible
	}
	if d.c != nil && (d.setup != need || d.used || d.count%seriesMax == 0) {
		d.drop()
	}
	d.count++
	d.used = kind.Partial && d.o.Peer == ""
	began := time.Now()
	says := strings.Replace(kind.Says, "for 5 s", fmt.Sprintf("for %g s", d.o.Silence.Seconds()), 1)
	d.o.Said(fmt.Sprintf("%s (runs: %d): %s; %s", fault, f.runs, says, f.layout(d.o, fault)))
	if err := d.ready(ctx, f, need); err != nil {
		d.o.Said("  invalid run: " + err.Error())
		var all []Result
		for _, m := range f.modes {
			all = append(all, Result{Broker: d.o.broker, Mode: m.Name, Fault: fault, Why: err.Error()})
		}
		return all
	}
	s := series{o: d.o, c: d.c, f: f, fault: fault}
	all := s.run(ctx, fmt.Sprintf("%d-%02d", os.Getpid(), d.count))
	if why := all[0].Why; why != "" {
		d.o.Said("  invalid run: " + why)
	}
	bad := false
	for i := range all {
		r := &all[i]
		bad = bad || !r.Valid || len(r.Broken) > 0 && d.o.Peer == ""
		if !r.Valid || len(r.Broken) > 0 {
			d.keep = d.keep || len(r.Broken) > 0 || ctx.Err() == nil // an interruption needs no evidence
			if d.keep {
				r.Kept = d.at
			}
		}
		if !d.o.Availability { // otherwise, the line's interruption would include the time without load
			d.o.Said("  " + r.line())
		}
	}
	if bad {
		d.drop()
	}
	d.o.Said(fmt.Sprintf("  took %v", time.Since(began).Round(time.Second)))
	return all
}

// ready makes a cluster where there is none.
func (d *driller) ready(ctx context.Context, f fleet, need setup) error {
	if d.c != nil {
		return nil
	}
	d.made++
	d.at = filepath.Join(d.dir, fmt.Sprintf("cluster-%d", d.made))
	if err := os.MkdirAll(d.at, 0o750); err != nil {
		return err
	}
	var err error
	if d.o.Peer != "" {
		d.c, err = startPeer(ctx, d.o.Peer, d.at, d.o.Address, f, need)
	} else {
		d.c, err = startLocal(ctx, cmp.Or(d.o.Older, d.o.Program), d.at, d.o.Address, need)
	}
	d.setup = need
	return err
}

// drop ends the cluster. Its data goes where nobody asked for it, unless it is
// evidence.
func (d *driller) drop() {
	if d.c != nil {
		d.c.Close()
		d.c = nil
		if !d.keep {
			os.RemoveAll(d.at)
		}
	}
}
