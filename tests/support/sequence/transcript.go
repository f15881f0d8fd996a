package sequence

import (
	"fmt"
	"slices"
	"strings"
)

// Step is a command and its results on both brokers.
type Step struct {
	Command   string
	Want, Got []string // the results of the reference, and of Trine
	Rule      string   // the rule that accepts their difference
	Notes     []string // of Trine's session, without NotePrefix
	Drain     bool     // set if the step follows the script, and has run only on Trine
}

// Differences returns the results that only the reference has, and those that only Trine has. Both are empty if only
// the order differs.
func (s Step) Differences() (missing, extra []string) {
	extra = slices.Clone(s.Got)
	for _, line := range s.Want {
		if i := slices.Index(extra, line); i >= 0 {
			extra = slices.Delete(extra, i, i+1)
		} else {
			missing = append(missing, line)
		}
	}
	return missing, extra
}

// Transcript is the part of a script that has run.
type Transcript []Step

// Last returns the last step.
func (t Transcript) Last() Step { return t[len(t)-1] }

// drainMarker is the line between a script and its drain.
const drainMarker = "--"

// split returns the steps of the script, and those of its drain.
func (t Transcript) split() (steps, drain Transcript) {
	if i := slices.IndexFunc(t, func(step Step) bool { return step.Drain }); i >= 0 {
		return t[:i], t[i:]
	}
	return t, nil
}

// Commands returns the script, without the drain.
func (t Transcript) Commands() []string {
	steps, _ := t.split()
	commands := make([]string, len(steps))
	for i, step := range steps {
		commands[i] = step.Command
	}
	return commands
}

// Fault returns the kind of the fault that has occurred, or an empty string.
func (t Transcript) Fault() string { return faultOf(t.Commands()) }

func faultOf(script []string) string {
	for _, command := range script {
		if kind, ok := strings.CutPrefix(command, faultPrefix); ok {
			return kind
		}
	}
	return ""
}

// String returns the transcript in the format of the package comment, without a name.
func (t Transcript) String() string {
	var b strings.Builder
	write := func(marker string, lines ...string) {
		for _, line := range lines {
			fmt.Fprintln(&b, marker+line)
		}
	}
	steps, drain := t.split()
	for _, step := range steps {
		write("", step.Command)
		write("< ", step.Want...)
		if step.Rule != "" {
			write("! ", step.Rule)
		}
		if !slices.Equal(step.Want, step.Got) {
			if len(step.Got) == 0 {
				write("# ", "Trine has no results.")
			}
			write("~ ", step.Got...)
		}
		write(NotePrefix, step.Notes...)
	}
	if len(drain) > 0 {
		write("", drainMarker)
	}
	for _, step := range drain {
		write("", step.Command)
		write("~ ", step.Got...)
		write(NotePrefix, step.Notes...)
	}
	return b.String()
}

// recording is a transcript in a file.
type recording struct {
	name  string
	steps Transcript
}

func parseRecordings(text string) (all []recording, err error) {
	draining := false
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line) // go test indents what it prints
		marker, rest, _ := strings.Cut(line, " ")
		switch {
		case marker == "" || marker == "#":
			continue
		case marker == "==":
			all, draining = append(all, recording{name: rest}), false
			continue
		case line == drainMarker:
			draining = true
			continue
		case len(all) == 0:
			return nil, fmt.Errorf("line %d: expected \"== NAME\" before %q", i+1, line)
		}
		current := &all[len(all)-1]
		if marker != "<" && marker != "!" && marker != "~" && marker != "*" {
			current.steps = append(current.steps, Step{Command: line, Drain: draining})
			continue
		} else if len(current.steps) == 0 {
			return nil, fmt.Errorf("line %d: expected a command before %q", i+1, line)
		}
		switch step := &current.steps[len(current.steps)-1]; marker {
		case "<":
			step.Want = append(step.Want, rest)
		case "!":
			step.Rule = rest
		case "~":
			step.Got = append(step.Got, rest)
		case "*":
			step.Notes = append(step.Notes, rest)
		}
	}
	return all, nil
}

// expected returns the results that a recorded step expects from Trine.
func (s Step) expected() []string {
	if s.Rule != "" || s.Drain {
		return s.Got
	}
	return s.Want
}

// playback is a session that returns the results of a recording. A command that it does not contain has none.
type playback struct {
	remaining Transcript
	results   func(Step) []string
	current   Step
}

func (p *playback) Do(command string) error {
	p.current = Step{}
	if i := slices.IndexFunc(p.remaining, func(step Step) bool { return step.Command == command }); i >= 0 {
		p.current, p.remaining = p.remaining[i], p.remaining[i+1:]
	}
	return nil
}

func (p *playback) Results() ([]string, error) {
	results := slices.Clone(p.results(p.current))
	for _, note := range p.current.Notes {
		results = append(results, NotePrefix+note)
	}
	return results, nil
}

func (p *playback) Close() {}
