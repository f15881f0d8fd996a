//go:build full

package amqp091

import (
	"slices"
	"strings"

	"trine/tests/support/sequence"
)

// topology tells the accounting which queues a message must reach.
type topology struct {
	exchanges map[string]sequence.Command // their declarations
	bindings  []route
}

type route struct{ destination, source, key string }

// removeBindings also deletes the auto-delete exchanges that lose their last binding.
func (t *topology) removeBindings(matches func(route) bool) {
	var sources []string
	t.bindings = slices.DeleteFunc(t.bindings, func(b route) bool {
		if matches(b) {
			sources = append(sources, b.source)
		}
		return matches(b)
	})
	for _, source := range sources {
		if t.exchanges[source].Bool("auto-delete") && !slices.ContainsFunc(t.bindings, func(b route) bool { return b.source == source }) {
			t.remove(source)
		}
	}
}

// remove deletes an exchange, or the bindings of a queue.
func (t *topology) remove(name string) {
	delete(t.exchanges, name)
	t.removeBindings(func(b route) bool { return b.source == name || b.destination == name })
}

// destinations returns the exchanges and queues that a message reaches, including the one that it is published to.
func (t *topology) destinations(target, key string) []string {
	reached := []string{target}
	for i := 0; i < len(reached); i++ {
		options := t.exchanges[reached[i]].Options
		var next []string
		for _, b := range t.bindings {
			if b.source == reached[i] && keyMatches(options["type"], b.key, key) {
				next = append(next, b.destination)
			}
		}
		if len(next) == 0 && options["alternate"] != "" {
			next = []string{options["alternate"]}
		}
		for _, name := range next {
			if !slices.Contains(reached, name) {
				reached = append(reached, name)
			}
		}
	}
	return reached
}

// keyMatches supports the wildcards that the generator uses: # as the whole pattern, and * for a word.
func keyMatches(exchangeType, pattern, key string) bool {
	if exchangeType == "topic" {
		return pattern == "#" || slices.EqualFunc(strings.Split(pattern, "."), strings.Split(key, "."), func(p, word string) bool {
			return p == "*" || p == word
		})
	}
	return exchangeType == "fanout" || pattern == key
}
