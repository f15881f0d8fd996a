//go:build full

package amqp10conformance

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"trine/tests/support/sequence"
)

// defaultDeliveryLimit applies to quorum queues.
const defaultDeliveryLimit = 20

var (
	deliveryLine  = regexp.MustCompile(`^(\S+) #\d+ (presettled )?.*data\("([^"]+)"\)`)
	deletion      = regexp.MustCompile(`^DELETE "/queues/\$\{(\w+)\}(/messages)?"$`)
	purgedCount   = regexp.MustCompile(`^200 .*message_count=ulong\((\d+)\)`)
	deliveryLimit = regexp.MustCompile(`x-delivery-limit=(\d+)`)
)

// accountant follows each accepted message until a receiver settles it. The messages of a stream must be stored at the
// end. The session's notes have the forms "confirmed BODY QUEUE" and "settled BODY LINK OUTCOME".
type accountant struct {
	transcript sequence.Transcript
	ledger     *sequence.Ledger
	messages   map[string]*trackedMessage
}

type trackedMessage struct {
	entry      *sequence.Entry
	queue      string // the last one that is known to have had it
	deliveries int    // from that queue
}

func account(t sequence.Transcript, ledger *sequence.Ledger) {
	a := &accountant{t, ledger, map[string]*trackedMessage{}}
	for _, step := range t {
		for _, note := range step.Notes {
			if words := strings.SplitN(note, " ", 4); words[0] == "confirmed" {
				a.messages[words[1]] = &trackedMessage{entry: ledger.Confirm(words[2], words[1]), queue: words[2]}
			} else if m := a.messages[words[1]]; m != nil {
				a.settle(m, queueOf(words[2]), words[3])
			}
		}
		if target := deletion.FindStringSubmatch(step.Command); target != nil {
			a.remove(target[1], target[2] != "", step.Got)
		}
		for _, line := range step.Got {
			if d := deliveryLine.FindStringSubmatch(line); d != nil && a.messages[d[3]] != nil {
				a.deliver(a.messages[d[3]], d[1], d[2] != "")
			}
		}
	}
}

// drainCommands closes the script's connections, which requeues their messages, and reads the queues on another one.
func drainCommands(t sequence.Transcript, missing []*sequence.Entry) []string {
	commands := []string{"a: close", "b: close", "c: close"}
	queues := sequence.Places(missing)
	if declaredWith(t, "q", "x-dead-letter-exchange") {
		queues = append(queues, "dead")
	}
	for _, queue := range queues {
		filter := ""
		if declaredWith(t, queue, `"stream"`) {
			filter = fromFirstOffset
		}
		commands = append(commands, fmt.Sprintf(`d: receiver drain-%s source(address="/queues/${%[1]s}"%s) snd-settle-mode=1`, queue, filter),
			fmt.Sprintf("credit drain-%s 500", queue))
	}
	return commands
}

func (a *accountant) deliver(m *trackedMessage, link string, presettled bool) {
	queue := queueOf(link)
	if declaredWith(a.transcript, queue, `"stream"`) {
		if strings.HasPrefix(link, "drain-") {
			m.entry.Resolve(sequence.Stored)
		}
		return
	}
	m.entry.Seen()
	m.queue, m.deliveries = queue, m.deliveries+1
	if presettled {
		m.entry.Resolve(sequence.Delivered)
	} else if m.deliveries > a.deliveryLimit(queue) && !declaredWith(a.transcript, queue, "x-dead-letter-exchange") {
		a.ledger.Allow("delivery limit", 1, m.entry)
	}
}

func (a *accountant) deliveryLimit(queue string) int {
	for _, command := range a.transcript.Commands() {
		if limit := deliveryLimit.FindStringSubmatch(command); limit != nil && strings.HasPrefix(command, "queue ${"+queue+"}") {
			return int(parse("%s", limit[1]).uint())
		}
	}
	return defaultDeliveryLimit
}

func (a *accountant) settle(m *trackedMessage, queue, outcome string) {
	rejected := strings.HasPrefix(outcome, "rejected") || strings.Contains(outcome, "undeliverable-here=true")
	switch {
	case declaredWith(a.transcript, queue, `"stream"`):
	case strings.HasPrefix(outcome, "accepted"):
		m.entry.Resolve(sequence.Delivered)
	case rejected && declaredWith(a.transcript, queue, "x-dead-letter-exchange"):
		m.queue = "dead"
	case rejected:
		m.entry.Resolve("rejected without a dead-letter queue")
	}
}

// remove applies the purge or the deletion of a queue.
func (a *accountant) remove(queue string, purge bool, results []string) {
	i := slices.IndexFunc(results, purgedCount.MatchString)
	if i < 0 {
		return
	} else if !purge {
		a.ledger.ResolveAll(queue, "deleted with its queue")
		return
	}
	candidates := slices.DeleteFunc(a.ledger.Unresolved(queue), func(e *sequence.Entry) bool { return a.messages[e.Message].queue != queue })
	a.ledger.Allow("purged", int(parse("%s", purgedCount.FindStringSubmatch(results[i])[1]).uint()), candidates...)
}
