package sequence

import (
	"cmp"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// pace is the timing of a run.
type pace struct {
	delay    time.Duration // the pause after each command
	patience time.Duration // how long the results may differ before the rules apply
	late     time.Duration // how long they may differ if no rule accepts that
	drain    time.Duration // how long to wait for a message that is missing
}

// paces has the timing of a script's first run and of its repetitions. A difference is reported if it occurs in all.
var paces = []pace{
	{0, 300 * time.Millisecond, 3 * time.Second, 30 * time.Second},
	{50 * time.Millisecond, time.Second, 3 * time.Second, 30 * time.Second},
	{250 * time.Millisecond, 3 * time.Second, 3 * time.Second, 30 * time.Second},
}

// script is the input of a run.
type script struct {
	name     string
	commands []string
	recorded Transcript // if set, it replaces the reference broker
}

// verdict says how a run has ended.
type verdict int

const (
	completed verdict = iota
	stopped           // at a difference that a rule accepts
	differed
	lost // a confirmed message is missing, whether or not the brokers differ
)

type outcome struct {
	verdict    verdict
	transcript Transcript
	missing    []*Entry
	err        error // a session's error at the last step
}

// runner runs scripts on two brokers.
type runner struct {
	subject          *Subject
	kind             Comparison
	reference, trine Broker
	// disturb causes a fault in the logs of the sessions with these prefixes, and returns the function that repairs it.
	disturb func(kind string, prefixes []string) (repair func())
	paces   []pace
	// playback, if set, returns the transcript that replaces Trine in a run.
	playback func(script) Transcript
	// replaysDrain makes a run begin its drain with the recorded one, which may have had a fault and several rounds.
	replaysDrain bool
}

func (s *Subject) newRunner(kind Comparison) *runner {
	return &runner{subject: s, kind: kind, paces: paces}
}

var (
	// processTag keeps names unique on a broker that outlives the test.
	processTag   = strconv.FormatInt(time.Now().UnixMilli()%(1<<30), 36)
	sessionCount atomic.Int64
)

// runAll returns the outcome of each script. Scripts with the same kind of fault share it.
func (r *runner) runAll(scripts []script, p pace) []outcome {
	byFault := map[string][]int{}
	for i, s := range scripts {
		fault := faultOf(s.commands)
		byFault[fault] = append(byFault[fault], i)
	}
	outcomes := make([]outcome, len(scripts))
	parallel := cmp.Or(r.subject.Parallel, 25)

	var running sync.WaitGroup
	slots := make(chan struct{}, parallel)
	for _, i := range byFault[""] {
		slots <- struct{}{}
		running.Go(func() {
			outcomes[i] = r.run(scripts[i], newPrefix(), p, nil)
			<-slots
		})
	}
	running.Wait()

	for _, fault := range faultKinds {
		for batch := range slices.Chunk(byFault[fault], parallel) {
			r.runBatch(fault, batch, scripts, outcomes, p)
		}
	}
	return outcomes
}

// runBatch runs the scripts with the given indexes, and causes the fault when each has reached it or ended.
func (r *runner) runBatch(fault string, batch []int, scripts []script, outcomes []outcome, p pace) {
	var running, approaching sync.WaitGroup
	var prefixes []string
	occurred := make(chan struct{})
	for _, i := range batch {
		prefix := newPrefix()
		prefixes = append(prefixes, prefix)
		approaching.Add(1)
		running.Go(func() {
			arrive := sync.OnceFunc(approaching.Done)
			defer arrive()
			outcomes[i] = r.run(scripts[i], prefix, p, func() {
				arrive()
				<-occurred
			})
		})
	}
	approaching.Wait()
	repair := func() func() {
		defer close(occurred) // also if the fault fails the test
		return r.disturb(fault, prefixes)
	}()
	running.Wait()
	repair()
}

func newPrefix() string { return fmt.Sprintf("seq%s-%d-", processTag, sessionCount.Add(1)) }

// The sides of a comparison.
const referenceSide, trineSide = 0, 1

var sideNames = [2]string{"reference", "Trine"}

func (r *runner) open(s script, side int, prefix string) (Session, error) {
	switch {
	case side == trineSide && r.playback != nil:
		return &playback{remaining: r.playback(s), results: Step.expected}, nil
	case side == trineSide:
		return r.subject.Open(r.trine, prefix)
	case r.playback != nil:
		return &playback{remaining: s.recorded, results: func(step Step) []string { return step.Want }}, nil
	case s.recorded != nil:
		return &playback{remaining: s.recorded, results: Step.expected}, nil
	}
	return r.subject.Open(r.reference, prefix)
}

// run runs a script on both brokers, and then accounts for the messages that Trine has confirmed.
func (r *runner) run(s script, prefix string, p pace, awaitFault func()) outcome {
	var sessions [2]Session
	err := onBoth(func(side int) error {
		session, err := r.open(s, side, prefix)
		if err == nil {
			sessions[side] = session
		}
		return err
	})
	defer func() {
		for _, session := range sessions {
			if session != nil {
				session.Close()
			}
		}
	}()
	if err != nil {
		return outcome{verdict: differed, transcript: Transcript{{Command: "# connect"}}, err: err}
	}

	o := r.runSteps(sessions, s.commands, prefix, p, awaitFault)
	var commands []string
	if fault := faultOf(s.commands[len(o.transcript):]); fault != "" {
		awaitFault() // the messages of a script that has ended early must survive it too
		commands = []string{faultPrefix + fault}
	}
	if r.replaysDrain {
		_, drain := s.recorded.split()
		for _, step := range drain {
			commands = append(commands, step.Command)
		}
	}
	if err := protect(trineSide, func() error { return r.drain(&o, sessions[trineSide], commands, prefix, p) }); err != nil {
		o.verdict, o.err = lost, errors.Join(o.err, fmt.Errorf("account for the messages: %w", err))
	} else if len(o.missing) > 0 {
		o.verdict = lost
	}
	return o
}

// runSteps runs one command at a time, until the brokers are no longer in the same state.
func (r *runner) runSteps(sessions [2]Session, commands []string, prefix string, p pace, awaitFault func()) (o outcome) {
	for _, command := range commands {
		if strings.HasPrefix(command, faultPrefix) {
			awaitFault()
		}
		o.transcript = append(o.transcript, Step{Command: command})
		step := &o.transcript[len(o.transcript)-1]
		var rule *Rule
		rule, o.err = r.runStep(sessions, o.transcript, prefix, p)
		switch {
		case o.err == nil && slices.Equal(step.Want, step.Got):
			continue
		case rule == nil:
			o.verdict = differed
			return o
		}
		step.Rule = rule.Name
		if !rule.SameState && len(o.transcript) < len(commands) {
			o.verdict = stopped
			return o
		}
	}
	return o
}

// runStep runs the last command of a transcript. It reads the results into that step until they agree, a rule accepts
// their difference, or the wait for late results ends.
func (r *runner) runStep(sessions [2]Session, t Transcript, prefix string, p pace) (*Rule, error) {
	step := &t[len(t)-1]
	read := func(side int) (err error) {
		if side == referenceSide {
			step.Want, _, err = results(sessions[side], prefix)
		} else {
			step.Got, step.Notes, err = results(sessions[side], prefix)
		}
		return err
	}
	if err := onBoth(func(side int) error { return sessions[side].Do(step.Command) }); err != nil {
		// The accounting needs what Trine has done so far.
		return nil, errors.Join(err, protect(trineSide, func() error { return read(trineSide) }))
	}
	time.Sleep(p.delay)
	for start := time.Now(); ; time.Sleep(p.patience / 6) {
		waited := time.Since(start)
		if err := onBoth(read); err != nil {
			return nil, err
		}
		switch overdue := r.subject.account(t).overdue(); {
		case overdue && waited >= p.drain:
			return nil, fmt.Errorf("a message is still due after %v", p.drain)
		case overdue:
		case slices.Equal(step.Want, step.Got):
			return nil, nil
		case waited >= p.patience:
			if rule := r.subject.ruleFor(r.kind, t); rule != nil || waited >= p.late {
				return rule, nil
			}
		}
	}
}

// drain runs the given commands on Trine, and then the subject's drain until no message is missing or the wait ends.
func (r *runner) drain(o *outcome, session Session, commands []string, prefix string, p pace) error {
	var progress time.Time // when the missing messages last changed
	for {
		for _, command := range commands {
			step, err := Step{Command: command, Drain: true}, session.Do(command)
			if err == nil {
				step.Got, step.Notes, err = results(session, prefix)
			}
			o.transcript = append(o.transcript, step)
			if err != nil {
				return err
			}
		}
		before := describeMissing(o.missing)
		o.missing = r.subject.account(o.transcript).Missing()
		switch waited := time.Since(progress); {
		case len(o.missing) == 0:
			return nil
		case !slices.Equal(describeMissing(o.missing), before):
			progress = time.Now()
		case waited >= p.drain:
			return nil
		default:
			time.Sleep(min(waited, p.drain-waited))
		}
		commands = r.subject.Drain(o.transcript, o.missing)
	}
}

// results returns a session's results and its notes, without the prefix of its names.
func results(session Session, prefix string) (compared, notes []string, err error) {
	lines, err := session.Results()
	for _, line := range lines {
		line = strings.TrimSpace(strings.ReplaceAll(line, prefix, ""))
		if note, ok := strings.CutPrefix(line, NotePrefix); ok {
			notes = append(notes, note)
		} else {
			compared = append(compared, line)
		}
	}
	return compared, notes, err
}

// onBoth calls f for both sides at the same time.
func onBoth(f func(side int) error) error {
	var errs [2]error
	var calls sync.WaitGroup
	for side := range errs {
		calls.Go(func() { errs[side] = protect(side, func() error { return f(side) }) })
	}
	calls.Wait()
	return errors.Join(errs[:]...)
}

// protect calls f, and adds the name of a side to its error. It turns a panic into an error.
func protect(side int, f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%s: %v\n%s", sideNames[side], p, debug.Stack())
		}
	}()
	if err := f(); err != nil {
		return fmt.Errorf("%s: %w", sideNames[side], err)
	}
	return nil
}
