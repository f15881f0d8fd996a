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

// Commands returns the script.
func (t Transcript) Commands() []string {
	commands := make([]string, len(t))
	for i, step := range t {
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
	for _, step := range t {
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
	}
	return b.String()
}

// recording is a transcript in a file.
type recording struct {
	name  string
	steps Transcript
}

func parseRecordings(text string) (all []recording, err error) {
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line) // go test indents what it prints
		marker, rest, _ := strings.Cut(line, " ")
		switch {
		case marker == "" || marker == "#":
			continue
		case marker == "==":
			all = append(all, recording{name: rest})
			continue
		case len(all) == 0:
			return nil, fmt.Errorf("line %d: expected \"== NAME\" before %q", i+1, line)
		}
		current := &all[len(all)-1]
		if marker != "<" && marker != "!" && marker != "~" {
			current.steps = append(current.steps, Step{Command: line})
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
		}
	}
	return all, nil
}

// playback is a session that returns the results that a recording expects from Trine.
type playback struct {
	steps Transcript
	next  int
}

func (p *playback) Do(string) error {
	p.next++
	return nil
}

func (p *playback) Results() ([]string, error) {
	if step := p.steps[p.next-1]; step.Rule != "" {
		return step.Got, nil
	}
	return p.steps[p.next-1].Want, nil
}

func (p *playback) Close() {}
