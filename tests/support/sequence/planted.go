package sequence

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	// plantedScripts is the number of scripts among which one loses a message.
	plantedScripts = 40
	// noticedPercentMin is the share of planted losses that the accounting must notice. It cannot notice all of them,
	// because a length limit or a TTL can explain why a message is missing.
	noticedPercentMin = 75
)

// replayer returns a runner that uses no broker and does not wait. Trine's results come from the function.
func (s *Subject) replayer(kind Comparison, results func(script) Transcript) *runner {
	r := s.newRunner(kind)
	r.paces = make([]pace, len(r.paces))
	r.playback = results
	r.disturb = func(string, []string) func() { return func() {} }
	return r
}

// checkPlantedLoss verifies the accounting with the transcripts of a run that has passed. It removes each message from
// them in turn. It then replays 40 transcripts, of which one loses a message. That one must fail without a repetition.
func (s *Subject) checkPlantedLoss(t *testing.T, outcomes []outcome) {
	var lossy Transcript
	planted, noticed := 0, 0
	for _, o := range outcomes {
		for _, e := range s.account(o.transcript).entries {
			if e.fate != Delivered && e.fate != Stored {
				continue
			}
			planted++
			if without := o.transcript.without(e.Message); len(s.account(without).Missing()) > 0 {
				noticed, lossy = noticed+1, without
			}
		}
	}
	t.Logf("the accounting noticed %d of %d planted losses", noticed, planted)
	if noticed == 0 || noticed*100 < planted*noticedPercentMin {
		t.Fatalf("the accounting must notice at least %d%% of the planted losses", noticedPercentMin)
	}

	scripts := make([]script, plantedScripts)
	for i := range scripts {
		scripts[i] = agreedScript(fmt.Sprint("intact-", i), outcomes[i%len(outcomes)].transcript)
	}
	// The reference lacks the message too, so that only the accounting can notice the loss.
	victim, runs := agreedScript("lossy", lossy), 0
	scripts[plantedScripts/2] = victim
	r := s.replayer(Faults, func(current script) Transcript {
		if current.name == victim.name {
			runs++
		}
		return current.recorded
	})
	r.replaysDrain = true
	failures := r.report(t, scripts, r.runAndConfirm(t, scripts))
	if len(failures) != 1 || !strings.Contains(failures[0], "== lossy\n") || runs != 1 {
		t.Errorf("expected the script with the planted loss to run once and fail; it ran %d times, and the failures are:\n%s",
			runs, strings.Join(failures, "\n"))
	}
}

// agreedScript returns a script in which the reference has Trine's results.
func agreedScript(name string, transcript Transcript) script {
	transcript = slices.Clone(transcript)
	for i, step := range transcript {
		transcript[i].Want, transcript[i].Rule = step.Got, ""
	}
	return script{name, transcript.Commands(), transcript}
}

// without returns the transcript of a run in which Trine has confirmed a message, but never returned it.
func (t Transcript) without(message string) Transcript {
	mention := regexp.MustCompile(`(^|[ ="])` + regexp.QuoteMeta(message) + `($|[ "])`)
	t = slices.Clone(t)
	for i, step := range t {
		t[i].Got = slices.DeleteFunc(slices.Clone(step.Got), mention.MatchString)
		t[i].Notes = slices.DeleteFunc(slices.Clone(step.Notes), func(note string) bool {
			return mention.MatchString(note) && !strings.HasPrefix(note, "confirmed ")
		})
	}
	return t
}

// CheckRulesExcuseNoLoss verifies that a run fails if a message is missing after an accepted difference. It uses no
// broker.
//
// The file has a transcript for each rule, with the rule's name. The rule must accept its last step, and its drain must
// return the remaining messages. The run must pass with the results of the drain, and fail without them. A transcript
// that has no drain continues the one with the name "setup", and uses its drain.
func (s *Subject) CheckRulesExcuseNoLoss(t *testing.T, path string) {
	s.checkRules(t)
	examples := map[string]Transcript{}
	for _, rec := range readRecordings(t, path) {
		examples[rec.name] = rec.steps
	}
	setup, setupDrain := examples["setup"].split()
	delete(examples, "setup")
	for _, rule := range s.Rules {
		steps, drain := examples[rule.Name].split()
		delete(examples, rule.Name)
		t.Run(rule.Name, func(t *testing.T) {
			if len(steps) == 0 {
				t.Fatalf("%s has no transcript for this rule", path)
			} else if len(drain) == 0 {
				steps, drain = slices.Concat(setup, steps), setupDrain
			}
			s.checkRule(t, rule, slices.Concat(steps, drain), false)
			s.checkRule(t, rule, steps, true)
		})
	}
	for name := range examples {
		t.Errorf("%s has a transcript for the unknown rule %q", path, name)
	}
}

func (s *Subject) checkRule(t *testing.T, rule Rule, example Transcript, wantLoss bool) {
	t.Helper()
	r := s.replayer(rule.In&-rule.In, func(script) Transcript { return example })
	o := r.runAndConfirm(t, []script{{rule.Name, example.Commands(), example}})[0]
	steps, _ := o.transcript.split()
	if o.err != nil || len(steps) != len(example.Commands()) || steps.Last().Rule != rule.Name {
		t.Fatalf("the rule does not accept the last step:\n%s", o.describe(rule.Name))
	}
	if gotLoss := o.verdict == lost; gotLoss != wantLoss {
		t.Errorf("loss reported: %t, want %t:\n%s", gotLoss, wantLoss, o.describe(rule.Name))
	}
}
