package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// DefaultMaxStop is the default of SoakOptions.MaxStop.
const DefaultMaxStop = 5 * time.Second

// soakTail is how long the load continues after the last fault.
const soakTail = 3 * time.Second

// interruptMax is how long an interrupted run waits for its clients.
const interruptMax = 2 * time.Second

// SoakOptions configure RunSoak.
type SoakOptions struct {
	Program  string
	Seed     uint64
	Duration time.Duration // of the schedule; the last episode may exceed it
	// MaxStop is how long a client may stop in addition to its own timeouts. Status has as long to notice a fault.
	MaxStop  time.Duration
	Keep     string // directory in which data and logs stay; by default, they stay only after a violation
	Progress func(line string)
}

// Check returns an error if an option is invalid.
func (o *SoakOptions) Check() error {
	if o.Duration <= 0 || o.Duration > 7*24*time.Hour {
		return fmt.Errorf("invalid --duration %v: it must be positive and at most 168h", o.Duration)
	}
	if o.MaxStop <= 0 {
		return fmt.Errorf("invalid --max-stop %v: it must be positive", o.MaxStop)
	}
	if entries, _ := os.ReadDir(o.Keep); len(entries) > 0 {
		return fmt.Errorf("invalid --keep %q: the directory is not empty", o.Keep)
	}
	return nil
}

// soak is one run of RunSoak.
type soak struct {
	series
	options SoakOptions
	plan    *soakPlan
	modes   []soakMode // in the order of the tracks
	cluster *soakCluster
	auditor *statusAuditor
	end     time.Duration // of the load
	cpuWait time.Duration // see SoakResult.CPUWait

	ordinary ordinaryClients
	stranded []string // what checkOrdinaryClients has found
	checkers []*changeChecker

	mu      sync.Mutex
	periods []faultPeriod
}

// RunSoak loads a cluster with clients of every protocol while it injects the faults that a seed selects. The caller
// must be in a private network namespace; see netns.Isolate. Findings are in the result. An error means that the test
// could not start, or that ctx has ended.
func RunSoak(ctx context.Context, o SoakOptions) (*SoakResult, error) {
	if err := o.Check(); err != nil {
		return nil, err
	}
	return (&soak{options: o, plan: newSoakPlan(o.Seed, o.Duration)}).runInDirectory(ctx)
}

func (s *soak) runInDirectory(ctx context.Context) (r *SoakResult, err error) {
	o := &s.options
	dir := o.Keep
	if dir == "" {
		dir, err = os.MkdirTemp("", fmt.Sprintf("trine-soak-%d-", o.Seed))
	} else {
		err = os.MkdirAll(dir, 0o750)
	}
	if err != nil {
		return nil, err
	}
	o.Progress(fmt.Sprintf("Seed: %d; data and logs: %s", o.Seed, dir))
	for _, line := range s.plan.describe() {
		o.Progress(line)
	}
	r, err = s.runIn(ctx, dir)
	if err != nil && ctx.Err() != nil {
		err = errors.New("interrupted before the messages were checked")
	}
	switch {
	case o.Keep == "" && (ctx.Err() != nil || err == nil && len(r.Violations) == 0):
		os.RemoveAll(dir)
	case err != nil:
		err = fmt.Errorf("%w; data and logs are in %s", err, dir)
	default:
		r.Kept = dir
	}
	return r, err
}

func (s *soak) runIn(ctx context.Context, dir string) (_ *SoakResult, err error) {
	if s.cluster, err = startSoakCluster(ctx, s.options.Program, dir, s.plan, s.options.Progress); err != nil {
		return nil, err
	}
	defer s.cluster.Close()
	s.o, s.c = &Options{Topology: s.plan.topology}, s.cluster
	s.auditor = newStatusAuditor(s.plan.topology, s.options.MaxStop)
	closeLogs, err := s.addTracks(dir)
	defer closeLogs()
	if err != nil {
		return nil, err
	}
	var result *SoakResult
	finished := make(chan error, 1)
	go func() { // after an interruption, it ends when the clients have timed out
		defer close(finished)
		defer s.closeClients()
		if err := s.prepareClients(ctx); err != nil {
			finished <- err
			return
		}
		if err := s.startApplications(ctx, dir); err != nil {
			finished <- err
			return
		}
		unhealthy := s.awaitAllOK(ctx, "before the first fault")
		err := s.load(ctx, s.injectAll)
		if err == nil {
			err = s.awaitRecovery(ctx)
		}
		result = s.judge(errors.Join(unhealthy, err))
	}()
	select {
	case err = <-finished:
	case <-ctx.Done():
		select { // Kafka clients retry for a long time if a fault is still in place
		case <-finished:
		case <-time.After(interruptMax):
		}
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return result, err
}

// addTracks creates a track for each mode. The seed selects its leader, the nodes of its clients and its message size.
func (s *soak) addTracks(dir string) (closeLogs func(), err error) {
	var logs []*os.File
	closeLogs = func() {
		for _, log := range logs {
			log.Close()
		}
	}
	t, random := s.plan.topology, rand.New(rand.NewPCG(s.options.Seed, 2))
	s.modes = soakModes(t, random.IntN(2) == 0)
	for i := range s.modes {
		m := &s.modes[i].Mode
		at := firstNodes(t.size())
		random.Shuffle(len(at), func(i, j int) { at[i], at[j] = at[j], at[i] })
		leader := 1 + random.IntN(t.size())
		p := &plan{id: fmt.Sprintf("soak-%02d", i+1), leader: leader, target: leader, at: at, groups: []int{leader},
			rate: soakRate, replicas: t.replicas(), topology: t, consumers: true, cluster: s.cluster,
			unflushed: s.plan.unflushed, groupTimeout: soakGroupTimeout, copyInterval: soakCopyInterval, dialTimeout: soakDialTimeout}
		if m.Transacts {
			p.rate = soakTxnRate
		}
		log, err := os.Create(filepath.Join(dir, m.Name+".log"))
		if err != nil {
			return closeLogs, err
		}
		logs = append(logs, log)
		p.ledger = NewLedger(p.id)
		p.ledger.log, p.ledger.size = log, []int{100, 2000}[random.IntN(2)]
		p.ledger.Readers(liveConsumer)
		s.track = append(s.track, &track{m: m, w: m.open(), p: p})
	}
	return closeLogs, nil
}

func (s *soak) closeClients() {
	var closing sync.WaitGroup
	for _, t := range s.track {
		closing.Go(t.w.close)
	}
	closing.Go(s.ordinary.close)
	closing.Wait()
}

// injectAll runs the schedule while it audits status. It ends early if a node crashes or a fault cannot be repaired.
func (s *soak) injectAll(ctx context.Context) error {
	waited := totalCPUWait()
	defer func() { s.end, s.cpuWait = s.now(), totalCPUWait()-waited }()
	for _, node := range firstNodes(s.plan.topology.size()) {
		defer background(func(ctx context.Context) { s.auditor.poll(ctx, s.cluster.local, node) })()
	}
	stopChanges := s.checkChanges(ctx)
	defer stopChanges()
	healed := time.Now()
	for _, e := range s.plan.episodes {
		sleep(ctx, e.pause-time.Since(healed))
		s.ordinary.mark()
		err := concurrently(e.faults, func(f soakFault) error { return s.injectOne(ctx, &f) })
		if err := cmp.Or(ctx.Err(), err); err != nil {
			return err
		}
		for _, node := range firstNodes(s.plan.topology.size()) {
			if s.cluster.Gone(node) {
				return fmt.Errorf("the schedule ended early because node %d is not running", node)
			}
		}
		healed = time.Now()
		s.checkOrdinaryClients(ctx, &e)
	}
	sleep(ctx, soakTail-time.Since(healed))
	stopChanges()
	s.awaitProgress(ctx)
	return nil
}

func (s *soak) injectOne(ctx context.Context, f *soakFault) error {
	if sleep(ctx, f.offset); ctx.Err() != nil {
		return nil
	}
	from := s.now()
	s.options.Progress(fmt.Sprintf("%s %7.1fs  %v", time.Now().Format("15:04:05.000"), from.Seconds(), f))
	repair, err := s.cluster.inject(f)
	if err != nil {
		return fmt.Errorf("inject %v: %w", f, err)
	}
	ending := s.auditor.track(f)
	sleep(ctx, f.length)
	if ending(); ctx.Err() != nil {
		return nil
	}
	err = repair(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.periods = append(s.periods, faultPeriod{f, interval{from, s.now()}})
	return err
}

// awaitProgress continues the load until no client is in a stop, so that the last stops are measured in full.
func (s *soak) awaitProgress(ctx context.Context) {
	for deadline := time.Now().Add(answerMax); ctx.Err() == nil && time.Now().Before(deadline); sleep(ctx, time.Second) {
		stopped, now := false, s.now()
		for i, t := range s.track {
			for _, c := range s.modes[i].gaps(t, now) {
				stopped = stopped || now-c.gaps[len(c.gaps)-1].from > soakTail
			}
		}
		if !stopped {
			return
		}
	}
}

// awaitRecovery waits until every node reports a healthy cluster and the live consumers have caught up.
func (s *soak) awaitRecovery(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, healthyMax+s.options.MaxStop)
	defer cancel()
	if err := s.awaitAllOK(ctx, "after the last fault"); err != nil {
		return err
	}
	for _, t := range s.track {
		for t.p.ledger.Behind(0) && ctx.Err() == nil {
			sleep(ctx, statusPollGap)
		}
	}
	return nil
}

// awaitAllOK waits until every node reports a healthy cluster.
func (s *soak) awaitAllOK(ctx context.Context, when string) error {
	ctx, cancel := context.WithTimeout(ctx, healthyMax+s.options.MaxStop)
	defer cancel()
	for _, node := range firstNodes(s.plan.topology.size()) {
		if err := s.awaitStatusOKOn(ctx, node); err != nil {
			return fmt.Errorf("node %d does not report a healthy cluster %s: %w", node, when, err)
		}
	}
	return nil
}
