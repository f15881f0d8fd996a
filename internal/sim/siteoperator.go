package sim

import (
	"fmt"
	"strings"

	"trine/internal/core"
	"trine/internal/standby"
)

// operate is the story of a seed: a few operations while faults occur. The first one has the seed's own step.
func (x *sites) operate() {
	x.injectFaults(pick(x, 1500*core.Millisecond, 4*core.Second, 15*core.Second))
	operation := steps[x.Seed/2%uint64(len(steps))].operation
	for range 2 {
		if !x.settle() {
			return
		}
		x.Run(x.between(200*core.Millisecond, 1500*core.Millisecond))
		if primary, _ := x.roles(); primary == nil { // a delayed command took effect
			continue
		}
		switch operation {
		case opSwitch:
			x.switchOver()
		case opPause:
			x.pause()
		default:
			x.promote()
		}
		operation = pick(x, opSwitch, opSwitch, opPromote, opPromote, opPause)
	}
}

// command runs a command on a site's worker, and waits for the result.
func (s *site) command(run func(w *standby.Worker, done func(error))) error {
	h := s.workerHost()
	if h == nil {
		return errRefused
	}
	return s.x.await(func(done func(error)) {
		h.post(func() {
			if h.worker == nil {
				done(errRefused)
			} else {
				run(h.worker, done)
			}
		})
	})
}

// retry repeats a command until it has had its effect.
func (s *site) retry(name string, succeeded func() bool, run func(w *standby.Worker, done func(error))) bool {
	return s.x.eventually(6*core.Second, 200*core.Millisecond, func() bool {
		if succeeded() {
			return true
		}
		err := s.command(run)
		s.x.log("%s: %s: %v", s.name, name, err)
		return err == nil
	})
}

func (s *site) status() (status standby.Status) {
	s.command(func(w *standby.Worker, done func(error)) {
		w.Status(func(result standby.Status) {
			status = result
			done(nil)
		})
	})
	return status
}

// settle does what an operator would do until one site is the primary and the other has a complete copy. If that
// takes long, it ends the faults. It then checks what the primary has, and what was set aside.
func (x *sites) settle() bool {
	ready := func() bool {
		x.repairLink()
		_, follower := x.roles()
		return follower != nil && follower.state.Ready && !follower.state.Paused
	}
	verified := func() bool { return ready() && x.verify() }
	if calm := x.calm; !x.eventually(8*core.Second, 100*core.Millisecond, verified) {
		x.heal()
		if !x.eventually(40*core.Second, 200*core.Millisecond, verified) {
			x.stuck("the link does not recover")
			return false
		}
		x.calm = calm
	}
	return len(x.findings) == 0
}

func (x *sites) stuck(what string) {
	for _, s := range x.both {
		status := s.status()
		what += fmt.Sprintf("; %s is %s, backlog %d, behind %v, error %v", s.name, s.state.Phase, status.Backlog, status.Behind, status.Error)
	}
	x.fail(Stuck, "%s", what)
}

// repairLink resumes a paused link, and rejoins a fenced site or a standby with diverged streams.
func (x *sites) repairLink() {
	for _, s := range x.both {
		switch {
		case s.state.Paused:
			x.log("%s: resume: %v", s.name, s.command(func(w *standby.Worker, done func(error)) { w.SetPaused(false, done) }))
		case s.state.Phase == standby.Fenced || s.state.Phase == standby.Standby && s.diverged():
			x.log("%s: rejoin: %v", s.name, s.command((*standby.Worker).Rejoin))
		}
	}
}

// switchOver reports whether the sites have exchanged their roles.
func (x *sites) switchOver() bool {
	_, follower := x.roles()
	if !x.calm {
		x.setTrap(opSwitch)
	}
	if !follower.beginSwitch() {
		return false
	}
	x.Until(15*core.Second, func() bool { return follower.state.Phase != standby.Switching })
	if !follower.writable() {
		x.count("switch canceled")
		if strings.Contains(follower.state.SwitchError, "a transaction is open") {
			x.count("switch refused for an open transaction")
		}
		return false
	}
	x.count("switch completed")
	return true
}

func (s *site) beginSwitch() bool {
	sequence, timeout := s.state.Sequence, 10*core.Second
	if !s.x.calm {
		timeout = pick(s.x, s.x.between(0, 600*core.Millisecond), 3*core.Second, timeout, timeout)
	}
	return s.retry("switch", func() bool { return s.state.Sequence != sequence },
		func(w *standby.Worker, done func(error)) { w.Switch(timeout, done) })
}

func (x *sites) pause() {
	_, follower := x.roles()
	x.setTrap(opPause)
	follower.retry("pause", func() bool { return follower.state.Paused },
		func(w *standby.Worker, done func(error)) { w.SetPaused(true, done) })
	x.Run(x.between(0, 4*core.Second))
}

// promote causes a disaster, promotes a site, and ends the disaster.
func (x *sites) promote() {
	primary, follower := x.roles()
	promoted := follower
	if x.fragile && x.chance(60) { // rounds leave some streams out
		pick(x, primary, follower).stopNode(8 * core.Second)
		x.Run(6 * core.Second)
	}
	if x.chance(60) { // the streams lag by different amounts
		x.wan.slowUntil = x.now + 2*core.Second
		x.Run(x.between(500*core.Millisecond, 1500*core.Millisecond))
	}
	disaster := pick(x, "partition", "partition", "site lost", "site lost", "nothing", "interrupted switch")
	switch x.count("promotion after " + disaster); disaster {
	case "partition":
		x.wan.cut(forever)
	case "site lost":
		for _, n := range primary.w.Nodes {
			n.held, primary.cuts[n.ID] = true, true
			n.PowerCut()
		}
	case "interrupted switch":
		follower.beginSwitch()
		x.Run(x.between(0, 6*x.wan.latency+50*core.Millisecond))
		x.wan.cut(forever)
		promoted = pick(x, primary, follower)
	}
	x.Run(x.between(0, 1500*core.Millisecond))
	x.setTrap(opPromote)
	promoted.takeOver()
	x.Run(x.between(0, core.Second))
	x.setTrap(opRejoin)
	x.wan.cut(0)
	for _, n := range primary.w.Nodes {
		n.held = false
		primary.start(n)
	}
	if other := promoted.other; x.chance(10) && x.Until(3*core.Second, func() bool { return other.state.Phase == standby.Fenced }) {
		x.count("promotion undone")
		other.takeOver()
	}
}

// takeOver promotes a site and records the report.
func (s *site) takeOver() {
	x := s.x
	options := standby.PromoteOptions{Force: true, Skip: pick[core.Offset](x, 0, 0, 1000)}
	if s.state.Phase == standby.Standby && !s.state.Ready {
		return
	}
	s.retry("promote", s.writable, func(w *standby.Worker, done func(error)) { w.Promote(options, done) })
	x.Until(10*core.Second, func() bool { return s.state.Phase != standby.TakingOver })
	if p := x.promotionOf(s, s.state.Term); p != nil {
		x.eventually(5*core.Second, 100*core.Millisecond, p.fetchReport)
	}
}

// finish ends all faults. The link must then converge, switch once more, and deliver every remaining message.
func (x *sites) finish() {
	if len(x.findings) > 0 {
		return
	}
	x.heal()
	x.load.noTransactions = true
	x.Run(2 * core.Second) // for the writes with an unknown outcome
	if !x.settle() {
		return
	}
	if x.chance(50) {
		if !x.eventually(20*core.Second, 0, func() bool { return !x.settle() || x.switchOver() }) {
			x.stuck("a switch fails without any fault")
		}
		if !x.settle() {
			return
		}
		x.Run(500 * core.Millisecond)
	}
	x.load.stopped, x.load.heldQueues = true, append([]string{otherQueue}, pipeline...)
	if x.converge() {
		x.load.heldQueues = nil
		x.drain()
	}
}
