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
	patience time.Duration // how long the results may differ
}

var (
	// firstPace is for the first run of a script. A difference is reported if it also occurs at each of slowerPaces.
	firstPace   = pace{0, 300 * time.Millisecond}
	slowerPaces = []pace{{50 * time.Millisecond, time.Second}, {250 * time.Millisecond, 3 * time.Second}}
)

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
)

type outcome struct {
	verdict    verdict
	transcript Transcript
	err        error // a session's error at the last step
}

// runner runs scripts on two brokers.
type runner struct {
	subject          *Subject
	kind             Comparison
	reference, trine Broker
	// disturb causes a fault in the logs of the sessions with these prefixes, and returns the function that repairs it.
	disturb func(kind string, prefixes []string) (repair func())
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

// run runs a script on both brokers, one command at a time.
func (r *runner) run(s script, prefix string, p pace, awaitFault func()) outcome {
	var sessions [2]Session
	err := onBoth(func(side int) (err error) {
		if side == 0 && s.recorded != nil {
			sessions[0] = &playback{steps: s.recorded}
			return nil
		}
		session, err := r.subject.Open([]Broker{r.reference, r.trine}[side], prefix)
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
		return outcome{differed, Transcript{{Command: "# connect"}}, err}
	}

	var transcript Transcript
	for _, command := range s.commands {
		if strings.HasPrefix(command, faultPrefix) {
			awaitFault()
		}
		step, err := runStep(sessions, command, prefix, p)
		transcript = append(transcript, step)
		if err != nil {
			return outcome{differed, transcript, err}
		} else if slices.Equal(step.Want, step.Got) {
			continue
		}
		rule := r.subject.ruleFor(r.kind, transcript)
		if rule == nil {
			return outcome{differed, transcript, nil}
		}
		transcript[len(transcript)-1].Rule = rule.Name
		if !rule.Harmless && len(transcript) < len(s.commands) {
			return outcome{stopped, transcript, nil}
		}
	}
	return outcome{completed, transcript, nil}
}

// runStep runs a command, and reads its results until they agree or the patience ends.
func runStep(sessions [2]Session, command, prefix string, p pace) (Step, error) {
	step := Step{Command: command}
	if err := onBoth(func(side int) error { return sessions[side].Do(command) }); err != nil {
		return step, err
	}
	time.Sleep(p.delay)
	for deadline := time.Now().Add(p.patience); ; time.Sleep(p.patience / 6) {
		last := time.Now().After(deadline)
		var results [2][]string
		err := onBoth(func(side int) error {
			lines, err := sessions[side].Results()
			for _, line := range lines {
				results[side] = append(results[side], strings.TrimSpace(strings.ReplaceAll(line, prefix, "")))
			}
			return err
		})
		step.Want, step.Got = results[0], results[1]
		if err != nil || last || slices.Equal(step.Want, step.Got) {
			return step, err
		}
	}
}

// onBoth calls f for the reference (0) and for Trine (1) at the same time. It turns a panic into an error.
func onBoth(f func(side int) error) error {
	var errs [2]error
	var calls sync.WaitGroup
	for side, name := range []string{"reference", "Trine"} {
		calls.Go(func() {
			defer func() {
				if p := recover(); p != nil {
					errs[side] = fmt.Errorf("%s: %v\n%s", name, p, debug.Stack())
				}
			}()
			if err := f(side); err != nil {
				errs[side] = fmt.Errorf("%s: %w", name, err)
			}
		})
	}
	calls.Wait()
	return errors.Join(errs[:]...)
}
