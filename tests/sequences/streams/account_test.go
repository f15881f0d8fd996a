//go:build full

package streams

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"trine/tests/support/sequence"
)

// streamNames lists the streams that scripts use. The drain subscribes to each with its index as the ID.
var streamNames = []string{"s", "t", "x-0", "x-1", "x-2"}

const drainConnection = "drain"

var delivery = regexp.MustCompile(`^(\w+) subscription (\d+) (m\S+)(?: at (\d+))?$`)

// accountant requires each confirmed message to be stored at the end, unless it was a duplicate or its stream was
// deleted. A subscription that reads all messages must not skip any.
type accountant struct {
	ledger     *sequence.Ledger
	publishers map[string]sequence.Command  // their declarations, by connection and ID
	highest    map[string]map[string]uint64 // the last publishing ID, by stream and publisher name
	next       map[string]uint64            // the next offset of each such subscription, or 0 before its first message
}

func account(t sequence.Transcript, ledger *sequence.Ledger) {
	a := &accountant{ledger, map[string]sequence.Command{}, map[string]map[string]uint64{}, map[string]uint64{}}
	for _, step := range t {
		c := sequence.Parse(step.Command)
		refused := slices.ContainsFunc(step.Got, func(line string) bool {
			return strings.HasPrefix(line, c.Args[0]+" code ") || line == c.Args[0]+" disconnected"
		})
		if c.Verb == "publish" {
			a.publish(c, step.Got)
		} else if !refused {
			a.apply(c)
		}
		for _, line := range step.Got {
			if m := delivery.FindStringSubmatch(line); m != nil {
				a.deliver(m[1], m[2], m[3], m[4])
			}
		}
	}
}

func drainCommands(_ sequence.Transcript, missing []*sequence.Entry) (commands []string) {
	for id, stream := range streamNames {
		if slices.Contains(sequence.Places(missing), stream) {
			commands = append(commands, fmt.Sprintf("subscribe %s %d %s from=first credit=10", drainConnection, id, stream))
		}
	}
	return commands
}

func (a *accountant) apply(c sequence.Command) {
	switch c.Verb {
	case "publisher":
		a.publishers[c.Args[0]+" "+c.Args[1]] = c
	case "subscribe":
		delete(a.next, c.Args[0]+" "+c.Args[1])
		if !c.Has("filter") && !c.Has("group") {
			a.next[c.Args[0]+" "+c.Args[1]] = 0
		}
	case "delete", "deleteSuper":
		for _, stream := range streamNames {
			if stream == c.Args[1] || c.Verb == "deleteSuper" && strings.HasPrefix(stream, c.Args[1]+"-") {
				a.ledger.ResolveAll(stream, "deleted with its stream")
				delete(a.highest, stream)
			}
		}
	}
}

func (a *accountant) publish(c sequence.Command, results []string) {
	for id := range strings.SplitSeq(c.Options["ids"], ",") {
		if !slices.Contains(results, fmt.Sprintf("%s publisher %s confirmed %s", c.Args[0], c.Args[1], id)) {
			continue
		}
		publisher := a.publishers[c.Args[0]+" "+c.Args[1]]
		stream, name := publisher.Args[2], publisher.Options["name"]
		if highest, known := a.highest[stream][name]; known && name != "" && number(id) <= highest {
			continue // a duplicate is confirmed, but not stored
		}
		if a.highest[stream] == nil {
			a.highest[stream] = map[string]uint64{}
		}
		a.highest[stream][name] = number(id)
		for i := range c.Int("batch", 1) {
			a.ledger.Confirm(stream, messageBody(c, id, i))
		}
	}
}

func (a *accountant) deliver(connection, id, body, offset string) {
	if connection == drainConnection {
		a.ledger.Resolve(streamNames[number(id)], body, sequence.Stored)
		return
	}
	subscription := connection + " " + id
	next, readsAll := a.next[subscription]
	if !readsAll || offset == "" {
		return
	}
	for skipped := next; skipped > 0 && skipped < number(offset); skipped++ {
		a.ledger.Confirm("subscription "+subscription, fmt.Sprint("offset ", skipped))
	}
	a.next[subscription] = number(offset) + 1
}
