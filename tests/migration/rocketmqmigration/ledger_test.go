//go:build full

package rocketmqmigration

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
)

// orderingKeys is KEYS in Workload.java.
const orderingKeys = 7

// An event is something that a client did with one message.
type event struct {
	number int    // the message's sequence number within its topic
	detail string // the broker, the queue or the error
}

// A ledger records the clients' events. The kinds "sent", "aborted", "failed" and "paused" are recorded by topic,
// and "received" by consumer group.
type ledger struct {
	mu     sync.Mutex
	events map[[2]string][]event
}

func (l *ledger) add(kind, name string, e event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events[[2]string{kind, name}] = append(l.events[[2]string{kind, name}], e)
}

func (l *ledger) get(kind, name string) []event {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.events[[2]string{kind, name}])
}

// topicOf returns the topic that a group consumes.
func topicOf(group string) string {
	if group == "broadcast" {
		return "plain"
	}
	return group
}

// deliveries returns how often a group has consumed each message.
func (l *ledger) deliveries(group string) map[int]int {
	counts := map[int]int{}
	for _, e := range l.get("received", group) {
		counts[e.number]++
	}
	return counts
}

// missing returns an error if a group has not consumed all acknowledged messages.
func (l *ledger) missing(group string) error {
	sent, counts := l.get("sent", topicOf(group)), l.deliveries(group)
	sent = slices.DeleteFunc(sent, func(e event) bool { return counts[e.number] > 0 })
	if len(sent) > 0 {
		return fmt.Errorf("group %s is missing %d messages: %v", group, len(sent), sent[:min(len(sent), 10)])
	}
	return nil
}

// sentToTrine returns how many messages of a topic Trine has acknowledged.
func (l *ledger) sentToTrine(topic string) int {
	return len(slices.DeleteFunc(l.get("sent", topic), func(e event) bool { return e.detail == oldBroker }))
}

// reordered counts the messages that a group first consumed after a later message of the same class.
func (l *ledger) reordered(group string, class func(event) any) (n int) {
	latest, seen := map[any]int{}, map[int]bool{}
	for _, e := range l.get("received", group) {
		if !seen[e.number] && e.number < latest[class(e)] {
			n++
		}
		seen[e.number], latest[class(e)] = true, max(latest[class(e)], e.number)
	}
	return n
}

func byKey(e event) any   { return e.number % orderingKeys }
func byQueue(e event) any { return e.detail }

// verify checks one group after all of its messages should have arrived.
func (l *ledger) verify(t *testing.T, group string) {
	topic, counts := topicOf(group), l.deliveries(group)
	sent, toTrine := len(l.get("sent", topic)), l.sentToTrine(topic)
	t.Logf("%s: %d acknowledged by RocketMQ, %d by Trine, %d duplicates",
		group, sent-toTrine, toTrine, len(l.get("received", group))-len(counts))
	if toTrine == 0 || toTrine == sent {
		t.Errorf("topic %s did not use both systems", topic)
	}
	if failed := l.get("failed", topic); len(failed) > 0 {
		t.Errorf("topic %s: %d sends failed; the first: %v", topic, len(failed), failed[0])
	}
	for _, e := range l.get("aborted", topic) {
		if counts[e.number] > 0 {
			t.Errorf("message %d was rolled back on %s, but delivered", e.number, e.detail)
		}
	}
	if !strings.HasPrefix(group, "ordered") {
		return
	}
	if n := l.reordered(group, byQueue); n > 0 {
		t.Errorf("group %s: %d messages were out of order within their queue", group, n)
	}
	n := l.reordered(group, byKey)
	t.Logf("%s: %d messages were out of order within their key", group, n)
	if n > 0 && group == pausedTopic {
		t.Errorf("group %s lost the order of its keys, although its producer was paused", group)
	}
}

// forAll returns the errors that f returns for the names.
func forAll(names []string, f func(name string) error) (err error) {
	for _, name := range names {
		err = errors.Join(err, f(name))
	}
	return err
}
