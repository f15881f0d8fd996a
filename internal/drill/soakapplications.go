package drill

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// startApplications starts the ordinary clients, and prepares the checkers of changes. The caller must close s.ordinary.
func (s *soak) startApplications(ctx context.Context, dir string) error {
	log, err := os.Create(filepath.Join(dir, "applications.log"))
	if err != nil {
		return err
	}
	s.ordinary.onClose(func() { log.Close() })
	t := s.plan.topology
	p := &plan{id: "applications", at: firstNodes(t.size()), rate: soakRate, replicas: t.replicas(), topology: t,
		cluster: s.cluster, unflushed: s.plan.unflushed, dialTimeout: soakDialTimeout, ledger: NewLedger("applications")}
	p.ledger.log = log
	s.ordinary.p, s.ordinary.maxStop = p, s.options.MaxStop
	for _, node := range p.at {
		s.checkers = append(s.checkers, &changeChecker{p: p, node: node, random: rand.New(rand.NewPCG(s.options.Seed, uint64(2+node)))})
	}
	if err := declareChangesExchange(p); err != nil {
		return fmt.Errorf("declare exchange %q: %w", changesExchange, err)
	}
	return s.ordinary.start(ctx)
}

// checkChanges runs the checkers of changes until stop is called. They finish their rounds first, because a message
// counts as lost only after a long wait.
func (s *soak) checkChanges(ctx context.Context) (stop func()) {
	return background(func(running context.Context) {
		var all sync.WaitGroup
		for _, c := range s.checkers {
			all.Go(func() { c.run(running, ctx) })
		}
		all.Wait()
	})
}

// checkOrdinaryClients waits until the ordinary clients have recovered from an episode, and records those that do not.
func (s *soak) checkOrdinaryClients(ctx context.Context, e *episode) {
	healed := s.now()
	onlyPause := len(e.faults) == 1 && e.faults[0].kind == faultPause && e.faults[0].length <= toleratedPause
	for _, problem := range s.ordinary.check(ctx, onlyPause) {
		s.stranded = append(s.stranded, fmt.Sprintf("%s; faults that ended at %s: %s", problem, s.moment(healed),
			s.faultsAround(interval{healed - e.length() + e.pause, healed})))
	}
}

// judgeApplications adds the findings of the ordinary clients and the checkers of changes.
func (s *soak) judgeApplications(r *SoakResult, losses []interval) {
	r.Ordinary, r.Violations = s.ordinary.results(), append(r.Violations, s.stranded...)
	for _, c := range s.checkers {
		r.Changes += c.checked
		for _, stale := range c.found {
			during := interval{stale.from.Sub(s.start), stale.to.Sub(s.start)}
			isolated := s.mayLackMajority(stale.node, during, losses) || s.mayLackMajority(stale.declarer, during, losses)
			if !stale.unreplicated || !isolated {
				r.Violations = append(r.Violations, fmt.Sprintf("changes: at %s, %s; faults: %s", s.moment(during.from), stale.text,
					s.faultsAround(interval{during.from, min(during.to, during.from+changeTimeout)})))
			}
		}
	}
	if r.Changes == 0 {
		r.Violations = append(r.Violations, "changes: no change was checked")
	}
}

// isolatedServiceAfter is how long a node lacks a majority before it serves its own unreplicated queues by the metadata
// that it has.
const isolatedServiceAfter = 2 * time.Second

// mayLackMajority reports whether a running node may have lacked a majority for isolatedServiceAfter during a period.
func (s *soak) mayLackMajority(node int, during interval, losses []interval) bool {
	losses = slices.Clone(losses)
	for _, p := range s.periods {
		if p.resource() == "" && slices.Contains(p.nodes, node) {
			losses = append(losses, p.interval)
		}
	}
	return slices.ContainsFunc(losses, func(l interval) bool {
		return l.from+isolatedServiceAfter < during.to && during.from < l.to+s.options.MaxStop
	})
}
