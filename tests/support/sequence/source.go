package sequence

import (
	"math/rand/v2"
	"strconv"
	"strings"
)

// Source supplies a generator's random choices.
type Source struct {
	*rand.Rand
	// Comparison is the kind of comparison that will run the script. Under faults, a generator omits what does not
	// survive a node by design.
	Comparison Comparison

	features map[string]bool
}

func newSource(seed uint64, kind Comparison) *Source {
	return &Source{Rand: rand.New(rand.NewPCG(seed, 0)), Comparison: kind, features: map[string]bool{}}
}

// Feature reports whether this script uses a feature. About half of the scripts do, so that a frequent difference does
// not hide the others.
func (s *Source) Feature(name string) bool {
	if _, decided := s.features[name]; !decided {
		s.features[name] = s.Chance(50)
	}
	return s.features[name]
}

// Chance returns true in the given percentage of calls.
func (s *Source) Chance(percent int) bool { return s.IntN(100) < percent }

// Between returns a number from low to high, inclusive.
func (s *Source) Between(low, high int) int { return low + s.IntN(high-low+1) }

// Pick returns one of the words in a list that is separated by spaces.
func (s *Source) Pick(list string) string {
	words := strings.Fields(list)
	return words[s.IntN(len(words))]
}

// Option returns " name=VALUE" with one of the values, if the script uses the feature of that name and the chance
// comes up. Otherwise, it returns an empty string.
func (s *Source) Option(name string, percent int, values string) string {
	if !s.Feature(name) || !s.Chance(percent) {
		return ""
	}
	return " " + name + "=" + s.Pick(values)
}

// Choice is a kind of command.
type Choice struct {
	Weight  int
	Feature string // if set, only scripts with this feature contain the command
	Command func() string
}

// Commands returns count commands, each from one of the choices.
func (s *Source) Commands(count int, choices []Choice) []string {
	var weighted []Choice
	for _, choice := range choices {
		if choice.Feature == "" || s.Feature(choice.Feature) {
			for range choice.Weight {
				weighted = append(weighted, choice)
			}
		}
	}
	commands := make([]string, count)
	for i := range commands {
		commands[i] = weighted[s.IntN(len(weighted))].Command()
	}
	return commands
}

// Command is a parsed line of the form "VERB ARGUMENT... NAME=VALUE...".
type Command struct {
	Verb    string
	Args    []string
	Options map[string]string
}

// Parse splits a line at spaces. Subjects with an existing notation use their own parser instead.
func Parse(line string) Command {
	verb, rest, _ := strings.Cut(line, " ")
	c := Command{Verb: verb, Options: map[string]string{}}
	for word := range strings.FieldsSeq(rest) {
		if name, value, ok := strings.Cut(word, "="); ok {
			c.Options[name] = value
		} else {
			c.Args = append(c.Args, word)
		}
	}
	return c
}

// Has reports whether the command has an option.
func (c Command) Has(name string) bool {
	_, ok := c.Options[name]
	return ok
}

// Bool reports whether an option is "true".
func (c Command) Bool(name string) bool { return c.Options[name] == "true" }

// Int returns the value of an option, or fallback if the command does not have it. It panics if the value is invalid.
func (c Command) Int(name string, fallback int) int {
	if !c.Has(name) {
		return fallback
	}
	n, err := strconv.Atoi(c.Options[name])
	if err != nil {
		panic(err)
	}
	return n
}
