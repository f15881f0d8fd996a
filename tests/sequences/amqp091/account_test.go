//go:build full

package amqp091

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"trine/tests/support/sequence"
)

// defaultDeliveryLimit applies to quorum queues.
const defaultDeliveryLimit = 20

// accountant follows each message from the queue that it was routed to, through its dead-letter queues, until a client
// acknowledges it. It does not predict which message a limit drops, but only how many it can drop.
type accountant struct {
	topology
	ledger   *sequence.Ledger
	queues   map[string]*queueState
	policies map[string]sequence.Command
	messages []*trackedMessage
	serial   int      // the number of the last published message
	pending  []func() // what the open transaction does when it commits
	refused  bool     // set while a commit that has failed is applied
}

type queueState struct {
	declaration sequence.Command
	readyMax    int  // an upper bound of the ready messages after the previous step
	reordered   bool // priorities or dead letters can have changed the order of publishing

	// The numbers of messages in the current step.
	arrived, deadLettered, delivered int
}

// trackedMessage is a message that was routed to one queue. It ends when it is nowhere.
type trackedMessage struct {
	entry        *sequence.Entry // nil if the message was not confirmed
	name, origin string
	size         int
	expiresIn    map[string]bool // the queues in which it has a TTL of 0, also after their policy has changed
	places       []string        // the queues in which it can be
	channel      string          // the one that has yet to acknowledge it
	deliveries   map[string]int
}

func account(t sequence.Transcript, ledger *sequence.Ledger) {
	a := &accountant{topology: topology{exchanges: map[string]sequence.Command{}}, ledger: ledger,
		queues: map[string]*queueState{}, policies: map[string]sequence.Command{}}
	for _, step := range t {
		c := sequence.Parse(step.Command)
		if !containsLine(step.Got, adminChannel+" ", " closed with ") {
			a.administer(c, step)
		}
		a.use(c, step)
		closed := closedChannels(c, step)
		a.requeue(closed...)
		for _, line := range step.Got {
			a.deliver(c, line)
		}
		a.requeue(closed...) // what they have received before they closed
		if slices.Contains(closed, "t") {
			a.pending = nil
		}
		for _, name := range slices.Sorted(maps.Keys(a.queues)) { // dead letters go to later queues
			a.applyLimits(name)
			// A dead letter can arrive one step late. If a consumer has made room by then, it displaces no message.
			if count, err := strconv.Atoi(ready(step.Got)[name]); err == nil {
				a.queues[name].readyMax = max(a.queues[name].readyMax, count)
			}
			if a.queues[name].declaration.Bool("auto-delete") && containsLine(step.Got, "queues") && ready(step.Got)[name] == "" {
				a.deleteQueue(name, math.MaxInt)
			}
		}
	}
}

// drainCommands requeues all unacknowledged messages, and consumes all queues.
func drainCommands(sequence.Transcript, []*sequence.Entry) []string {
	return []string{"close a", "close b", "close t", "drain"}
}

func closedChannels(c sequence.Command, step sequence.Step) (channels []string) {
	for _, line := range step.Got {
		if strings.Contains(line, " closed with ") {
			channels = append(channels, strings.Fields(line)[0])
		}
	}
	if c.Verb == "close" {
		channels = append(channels, c.Args[0])
	}
	return channels
}

// reported returns the number in a result such as "purged 3".
func reported(step sequence.Step, word string) int {
	for _, line := range step.Got {
		if count, ok := strings.CutPrefix(line, word+" "); ok {
			return number(count)
		}
	}
	return 0
}

// administer applies a command that has changed queues, exchanges or policies.
func (a *accountant) administer(c sequence.Command, step sequence.Step) {
	args := append(c.Args, "", "", "")
	name := args[0]
	switch b := (route{args[0], args[1], args[2]}); c.Verb {
	case "declare":
		a.queues[name] = cmp.Or(a.queues[name], &queueState{declaration: c})
	case "delete":
		a.deleteQueue(name, reported(step, "deleted"))
	case "purge":
		if count := reported(step, "purged"); count > 0 {
			a.ledger.Allow("purged", count, entriesOf(a.readyIn(name))...)
			a.queues[name].readyMax = max(a.queues[name].readyMax-count, 0)
		}
	case "policy":
		a.policies[name] = c
	case "exchange":
		if _, exists := a.exchanges[name]; !exists {
			a.exchanges[name] = c
		}
	case "delete-exchange":
		a.remove(name)
	case "bind":
		a.bindings = append(a.bindings, b)
	case "unbind":
		a.removeBindings(func(other route) bool { return other == b })
	}
}

func (a *accountant) deleteQueue(name string, readyCount int) {
	a.ledger.Allow("deleted with its queue", readyCount, entriesOf(a.readyIn(name))...)
	for _, m := range a.messages {
		if m.channel != "" && m.places[0] == name {
			m.end("unacknowledged when its queue was deleted")
		}
		m.places = slices.DeleteFunc(m.places, func(place string) bool { return place == name })
	}
	delete(a.queues, name)
	a.remove(name)
}

// use applies a command of a publisher or a consumer.
func (a *accountant) use(c sequence.Command, step sequence.Step) {
	for _, note := range step.Notes {
		outcome, delivery, _ := strings.Cut(note, " ")
		if m := a.find(delivery); m != nil {
			a.whenCommitted(c.Args[0], func() { a.settle(m, c.Args[0], outcome) })
		}
	}
	switch c.Verb {
	case "publish":
		for range c.Int("count", 1) {
			a.publish(c, step)
		}
	case "recover":
		a.requeue(c.Args[0])
	case "commit":
		a.refused = containsLine(step.Got, "t ", " closed with ")
		for _, apply := range a.pending {
			apply()
		}
		a.pending, a.refused = nil, false
	case "rollback":
		a.pending = nil
	}
}

func (a *accountant) whenCommitted(channel string, apply func()) {
	if channel == "t" {
		a.pending = append(a.pending, apply)
	} else {
		apply()
	}
}

// publish also tracks a refused message, because it can reach some of its queues, and displace other messages.
func (a *accountant) publish(c sequence.Command, step sequence.Step) {
	a.serial++
	name, channel := fmt.Sprint("m", a.serial), cmp.Or(c.Options["channel"], publishChannel)
	refused := slices.Contains(step.Got, "refused "+name) || containsLine(step.Got, channel+" ", " closed with ")
	for _, queue := range a.destinations(c.Args[0], c.Options["key"]) {
		q := a.queues[queue]
		a.whenCommitted(channel, func() {
			if q == nil || q != a.queues[queue] {
				return
			}
			m := &trackedMessage{name: name, origin: queue, size: c.Int("size", defaultSize), expiresIn: map[string]bool{queue: c.Options["expiration"] == "0"},
				places: []string{queue}, deliveries: map[string]int{}}
			a.messages = append(a.messages, m)
			q.arrived++
			q.reordered = q.reordered || c.Has("priority")
			if !refused && !a.refused {
				m.entry = a.ledger.Confirm(queue, name)
			} else if slices.Contains(a.settings(queue, "overflow"), "reject-publish-dlx") {
				a.mayRemove(queue, "refused", 1, m)
			}
		})
	}
}

// find returns the message of a delivery, or nil if the result is something else.
func (a *accountant) find(delivery string) *trackedMessage {
	queues := queuesOf([]string{delivery}, "")
	if len(queues) == 0 {
		return nil
	}
	origin := queues[0]
	if i := strings.LastIndex(delivery, " death="); i >= 0 { // the first death is listed last
		origin, _, _ = strings.Cut(delivery[i+len(" death="):], ":")
	}
	for _, m := range a.messages {
		if m.name == messageOf(delivery) && m.origin == origin {
			return m
		}
	}
	return nil
}

func (a *accountant) deliver(c sequence.Command, line string) {
	m := a.find(line)
	if m == nil {
		return
	}
	queue, consumer, _ := strings.Cut(strings.Fields(line)[0], "/")
	if q := a.queues[queue]; q != nil && m.channel == "" {
		q.delivered++
	}
	m.entry.Seen()
	m.deliveries[queue]++
	m.places, m.channel = []string{queue}, consumer[:1]
	if consumer == "get" && c.Verb == "get" {
		m.channel = c.Args[0]
	}
	if strings.HasSuffix(consumer, "-auto") || consumer == "get" && c.Bool("no-ack") {
		m.end(sequence.Delivered)
	}
}

func (m *trackedMessage) end(fate string) {
	m.entry.Resolve(fate)
	m.places, m.channel = nil, ""
}

func (a *accountant) settle(m *trackedMessage, channel, outcome string) {
	if m.channel != channel || a.refused { // a commit that fails applies no acknowledgments
		return
	}
	queue := m.places[0]
	switch target := a.deadLetterQueue(queue); {
	case outcome == "acknowledged":
		m.end(sequence.Delivered)
	case outcome == "requeued":
		m.channel = ""
		a.queues[queue].arrived++
	case target == "":
		m.end("rejected without a dead-letter queue")
	default:
		m.places, m.channel = []string{target}, ""
		a.queues[target].deadLettered++
	}
}

func (a *accountant) requeue(channels ...string) {
	for _, m := range a.messages {
		if slices.Contains(channels, m.channel) {
			a.settle(m, m.channel, "requeued")
		}
	}
}

// settings returns the values that a queue's arguments and its policy have for a setting, in that order.
func (a *accountant) settings(queue, name string) (values []string) {
	for _, c := range []sequence.Command{a.queues[queue].declaration, a.policies[queue]} {
		if c.Has(name) {
			values = append(values, c.Options[name])
		}
	}
	return values
}

// limit returns the lower of a queue's two values for a setting.
func (a *accountant) limit(queue, name string) int {
	return min(a.queues[queue].declaration.Int(name, math.MaxInt32), a.policies[queue].Int(name, math.MaxInt32))
}

// deadLetterQueue returns an empty string if there is none, or if it does not exist.
func (a *accountant) deadLetterQueue(queue string) string {
	if target := cmp.Or(a.settings(queue, "dead-letter")...); a.queues[target] != nil {
		return target
	}
	return ""
}

// readyIn returns the messages that can be ready in a queue.
func (a *accountant) readyIn(queue string) []*trackedMessage {
	return slices.DeleteFunc(slices.Clone(a.messages), func(m *trackedMessage) bool {
		return m.channel != "" || !slices.Contains(m.places, queue)
	})
}

func entriesOf(messages []*trackedMessage) (entries []*sequence.Entry) {
	for _, m := range messages {
		entries = append(entries, m.entry)
	}
	return entries
}

// mayRemove records that a queue may have removed count of the candidates. That explains their absence only if the
// queue has no dead-letter queue.
func (a *accountant) mayRemove(queue, reason string, count int, candidates ...*trackedMessage) {
	target := a.deadLetterQueue(queue)
	if target == "" {
		a.ledger.Allow(reason, count, entriesOf(candidates)...)
	} else if count > 0 {
		a.queues[target].deadLettered += min(count, len(candidates))
		for _, m := range candidates {
			if !slices.Contains(m.places, target) {
				m.places = append(m.places, target)
			}
		}
	}
}

// applyLimits records what a queue's TTL, delivery limit and length limits may have removed in the current step.
func (a *accountant) applyLimits(queue string) {
	q, candidates := a.queues[queue], a.readyIn(queue)
	capacity, deliveryLimit := a.limit(queue, "max-length"), a.limit(queue, "delivery-limit")
	if deliveryLimit == math.MaxInt32 && q.declaration.Options["type"] == "quorum" {
		deliveryLimit = defaultDeliveryLimit
	}
	for _, m := range a.messages {
		if m.deliveries[queue] > 0 || slices.Contains(m.places, queue) {
			capacity = min(capacity, a.limit(queue, "max-length-bytes")/m.size)
			m.expiresIn[queue] = m.expiresIn[queue] || a.limit(queue, "message-ttl") == 0
		}
	}
	for _, m := range candidates {
		if m.expiresIn[queue] {
			a.mayRemove(queue, "expired", 1, m)
		} else if m.deliveries[queue] > deliveryLimit {
			a.mayRemove(queue, "delivery limit", 1, m)
		}
	}

	q.reordered = q.reordered || q.deadLettered > 0
	total := min(q.readyMax+q.arrived+q.deadLettered, len(candidates)+q.delivered)
	remaining := max(total-q.delivered, 0)
	excess := min(total-capacity, remaining)
	deadLetters := slices.DeleteFunc(slices.Clone(candidates), func(m *trackedMessage) bool { return m.origin == queue })
	switch cmp.Or(a.settings(queue, "overflow")...) {
	case "reject-publish":
		a.ledger.Allow("dead letter for a full queue", min(excess, q.deadLettered), entriesOf(deadLetters)...)
	case "reject-publish-dlx":
		a.mayRemove(queue, "dead letter for a full queue", min(excess, q.deadLettered), deadLetters...)
	default:
		if !q.reordered {
			candidates = a.withoutNewest(queue, capacity, candidates)
		}
		a.mayRemove(queue, "length limit", excess, candidates...)
		remaining = min(remaining, a.limit(queue, "max-length"), a.limit(queue, "max-length-bytes")/defaultSize)
	}
	*q = queueState{declaration: q.declaration, readyMax: remaining, reordered: q.reordered}
}

// withoutNewest omits the last count messages that were published to a queue, unless they have been requeued. A limit
// drops messages from the head, so it cannot have reached them.
func (a *accountant) withoutNewest(queue string, count int, candidates []*trackedMessage) []*trackedMessage {
	published := slices.DeleteFunc(slices.Clone(a.messages), func(m *trackedMessage) bool { return m.origin != queue })
	newest := published[max(len(published)-count, 0):]
	return slices.DeleteFunc(candidates, func(m *trackedMessage) bool { return m.deliveries[queue] == 0 && slices.Contains(newest, m) })
}
