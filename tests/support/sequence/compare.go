package sequence

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"trine/tests/support/nodes"
)

// previousRelease is the commit that CompareWithRelease builds.
const previousRelease = "37acdd4d"

// transcriptsMax is the number of differences whose whole transcript is printed.
const transcriptsMax = 10

// CompareWithPeer compares one node with the real broker on 127.0.0.1, which [StartPeer] starts.
func (s *Subject) CompareWithPeer(t *testing.T, seeds int) {
	r := s.newRunner(Peer)
	r.reference = Broker{Hosts: []string{"127.0.0.1"}, Peer: true}
	if s.Clustered {
		r.trine = Broker{Hosts: s.startCluster(t).Hosts}
	} else {
		r.trine = s.startNode(t, trineHost, "")
	}
	r.compare(t, seeds)
}

// CompareUnderFaults compares a cluster with --replicas 3 with one undisturbed node. It inserts one fault into each
// script, and sessions receive that command after the fault has occurred. The cluster's flushes are slow.
//
// If the sample passes, its transcripts then verify that a planted loss would have failed the test.
func (s *Subject) CompareUnderFaults(t *testing.T, seeds int) {
	c := s.startCluster(t)
	c.delayFlushes(flushDelay)
	r := s.newRunner(Faults)
	r.reference, r.trine, r.disturb = s.startNode(t, referenceHost, ""), Broker{Hosts: c.Hosts}, c.disturb
	outcomes := r.compare(t, seeds)
	if isSample := os.Getenv("SEQUENCE_SEEDS")+os.Getenv("SEQUENCE_SCRIPT") == ""; isSample && !t.Failed() {
		t.Run("planted-loss", func(t *testing.T) { s.checkPlantedLoss(t, outcomes) })
	}
}

// CompareWithRelease compares one node with a node of the previous release.
func (s *Subject) CompareWithRelease(t *testing.T, seeds int) {
	program := os.Getenv("TRINE_PREVIOUS_BINARY")
	if program == "" {
		program = nodes.BuildRelease(t, previousRelease)
	}
	r := s.newRunner(Release)
	r.reference, r.trine = s.startNode(t, referenceHost, program), s.startNode(t, trineHost, "")
	r.compare(t, seeds)
}

// Replay checks that Trine has the results that the matching files record. It uses three nodes if a script has a
// fault, and otherwise one.
func (s *Subject) Replay(t *testing.T, pattern string) {
	s.checkRules(t)
	var scripts []script
	for _, path := range nodes.Must(filepath.Glob(pattern))(t) {
		for _, rec := range readRecordings(t, path) {
			for _, step := range rec.steps {
				if step.Rule != "" && !slices.ContainsFunc(s.Rules, func(rule Rule) bool { return rule.Name == step.Rule }) {
					t.Errorf("%s: script %s refers to the unknown rule %q", path, rec.name, step.Rule)
				}
			}
			scripts = append(scripts, script{path + ": " + rec.name, rec.steps.Commands(), rec.steps})
		}
	}
	if len(scripts) == 0 {
		t.Fatalf("%s has no scripts", pattern)
	}
	r := s.newRunner(0)
	if slices.ContainsFunc(scripts, func(s script) bool { return faultOf(s.commands) != "" }) {
		c := s.startCluster(t)
		r.trine, r.disturb = Broker{Hosts: c.Hosts}, c.disturb
	} else {
		r.trine = s.startNode(t, trineHost, "")
	}
	for i, o := range r.runAndConfirm(t, scripts) {
		if o.verdict == differed || o.verdict == lost {
			t.Errorf("Trine differs from the recording, or has lost a message:\n%s", o.describe(scripts[i].name))
		}
	}
}

func readRecordings(t *testing.T, path string) []recording {
	recordings, err := parseRecordings(string(nodes.Must(os.ReadFile(path))(t)))
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return recordings
}

// compare runs the seeds from 1 to sample, unless the environment specifies others, and reports their failures.
func (r *runner) compare(t *testing.T, sample int) []outcome {
	r.subject.checkRules(t)
	if path := os.Getenv("SEQUENCE_SCRIPT"); path != "" {
		r.record(t, path)
		return nil
	}
	var scripts []script
	for _, seed := range nodes.Must(parseSeeds(cmp.Or(os.Getenv("SEQUENCE_SEEDS"), fmt.Sprint("1-", sample))))(t) {
		scripts = append(scripts, r.generate(seed))
	}
	outcomes := r.runAndConfirm(t, scripts)
	for _, failure := range r.report(t, scripts, outcomes) {
		t.Error(failure)
	}
	return outcomes
}

// report logs a summary of the outcomes, and returns their failures.
func (r *runner) report(t *testing.T, scripts []script, outcomes []outcome) (failures []string) {
	verdicts, accepted, steps := map[verdict]int{}, map[string]int{}, 0
	shrinks := nodes.Must(strconv.Atoi(cmp.Or(os.Getenv("SEQUENCE_SHRINK"), "3")))(t)
	for i, o := range outcomes {
		verdicts[o.verdict]++
		steps += len(o.transcript)
		for _, step := range o.transcript {
			accepted[step.Rule]++
		}
		switch name := scripts[i].name; {
		case o.verdict == lost: // it is not reduced, because a loss rarely repeats
			failures = append(failures, "confirmed messages are not accounted for:\n"+o.describe(name))
		case o.verdict != differed:
		case verdicts[differed] <= shrinks:
			failures = append(failures, "the brokers differ:\n"+r.shrink(o.withoutDrain()).describe(name))
		case verdicts[differed] <= transcriptsMax:
			failures = append(failures, "the brokers differ:\n"+o.withoutDrain().describe(name))
		default:
			failures = append(failures, "the brokers differ "+o.describeLastStep(name))
		}
	}
	delete(accepted, "")
	t.Logf("%d sequences with %d steps: %d ran to their end, %d stopped at an accepted difference, %d differed, and %d lost messages",
		len(scripts), steps, verdicts[completed], verdicts[stopped], verdicts[differed], verdicts[lost])
	for _, name := range slices.Sorted(maps.Keys(accepted)) {
		t.Logf("rule %s accepted %d differences", name, accepted[name])
	}
	// A small sample can fall below the share by chance.
	if len(scripts) >= 100 && verdicts[completed] < len(scripts)*80/100 {
		failures = append(failures, fmt.Sprintf("only %d of %d sequences ran to their end, expected at least 80%%", verdicts[completed], len(scripts)))
	}
	return failures
}

func (r *runner) record(t *testing.T, path string) {
	var scripts []script
	for _, rec := range readRecordings(t, path) {
		scripts = append(scripts, script{name: rec.name, commands: rec.steps.Commands()})
	}
	for i, o := range r.runAll(scripts, r.paces[len(r.paces)-1]) {
		fmt.Println(o.describe(scripts[i].name))
		if o.verdict == differed || o.verdict == lost {
			t.Errorf("the brokers differ, or Trine has lost a message, in %s", scripts[i].name)
		}
	}
}

func (r *runner) generate(seed uint64) script {
	source := newSource(seed, r.kind)
	commands := r.subject.Generate(source)
	if r.kind == Faults {
		fault := faultPrefix + faultKinds[seed%uint64(len(faultKinds))]
		commands = slices.Insert(commands, source.Between(len(commands)/4, len(commands)-1), fault)
	}
	return script{name: fmt.Sprint("seed-", seed), commands: commands}
}

// runAndConfirm runs the scripts, and repeats those that differ with longer waits. Timing decides some results, such
// as which of two consumers gets a message, so a difference that does not repeat is only logged. A run that has lost a
// message is final.
func (r *runner) runAndConfirm(t *testing.T, scripts []script) []outcome {
	outcomes := r.runAll(scripts, r.paces[0])
	for _, p := range r.paces[1:] {
		var indexes []int
		var again []script
		for i, o := range outcomes {
			if o.verdict == differed {
				indexes, again = append(indexes, i), append(again, scripts[i])
			}
		}
		for j, o := range r.runAll(again, p) {
			if before := outcomes[indexes[j]]; o.verdict != differed {
				t.Logf("a difference did not repeat:\n%s", before.withoutDrain().describe(again[j].name))
			}
			outcomes[indexes[j]] = o
		}
	}
	return outcomes
}

func (o outcome) withoutDrain() outcome {
	o.transcript, _ = o.transcript.split()
	return o
}

func (o outcome) describeLastStep(name string) string {
	steps, _ := o.transcript.split()
	o.transcript = steps[len(steps)-1:]
	return fmt.Sprintf("at step %d:\n%s", len(steps), o.describe(name))
}

func (o outcome) describe(name string) string {
	text := fmt.Sprintf("== %s\n%s", name, o.transcript)
	for _, line := range describeMissing(o.missing) {
		text += "# " + line + "\n"
	}
	if o.err != nil {
		text += "# " + strings.ReplaceAll(o.err.Error(), "\n", "\n# ") + "\n"
	}
	return text
}

// parseSeeds returns the numbers in a list such as "7,20-30".
func parseSeeds(list string) (seeds []uint64, err error) {
	for item := range strings.SplitSeq(list, ",") {
		from, to, _ := strings.Cut(item, "-")
		first, firstErr := strconv.ParseUint(from, 10, 63)
		last, lastErr := strconv.ParseUint(cmp.Or(to, from), 10, 63)
		if firstErr != nil || lastErr != nil || last < first {
			return nil, fmt.Errorf("invalid seeds %q: expected numbers and ranges, such as 7,20-30", item)
		}
		for seed := first; seed <= last; seed++ {
			seeds = append(seeds, seed)
		}
	}
	return seeds, nil
}
