//go:build full

package api

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"trine/internal/admin/health"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
	"trine/tests/support/nodes"
)

// populate creates objects of every kind, some with messages.
func populate(t *testing.T, c cluster) {
	c.run(t, `
		trine status --wait 60s
		trine vhost create shop
		echo secret | trine user create app --tags management --grant /
		for queue in orders mails spare; do trine queue create $queue --type quorum; seq 4 | trine produce $queue; done
		trine queue create carts --vhost shop; seq 3 | trine produce carts --vhost shop
		trine exchange create events --type topic; trine exchange bind events orders --key 'order.*'
		trine policy set limit --pattern '^limited' --definition max-length=100
		for topic in clicks views; do trine topic create $topic --partitions 2; seq 10 | trine produce $topic; done
		trine consume clicks --group billing --count 3 --ack
		trine topic create steps --protocol rocketmq; seq 5 | trine produce steps
		trine group create workers --protocol rocketmq
		trine acl allow app --topic clicks --producer --consumer --group billing
		trine user block former`)
}

// state is what the tests compare before and after a request.
type state struct {
	facts    []string       // sorted; each names its object
	messages int64          // in all queues and topics
	replicas map[string]int // of each queue and partition
}

func (c cluster) state(t *testing.T) state {
	t.Helper()
	s := state{replicas: map[string]int{}}
	add := func(kind string, value any) {
		s.facts = append(s.facts, kind+" "+string(nodes.Must(json.Marshal(value))(t)))
	}
	for section, value := range get[map[string]any](t, c, "trine/v1/definitions") {
		entries, _ := value.([]any)
		for _, entry := range entries {
			add(section, entry)
		}
	}
	type items[T any] struct{ Items []T }
	for _, stream := range get[[]health.Stream](t, c, "trine/v1/streams") {
		if !strings.Contains(stream.Name, "__") && !strings.HasPrefix(stream.Name, "trine/") {
			s.replicas[stream.Name] = len(stream.Members)
			add("stream", []any{stream.Name, stream.Mode, stream.Copies, stream.MinInSync, stream.Flush})
		}
	}
	for _, o := range get[items[monitor.Ref]](t, c, "trine/v1/objects").Items {
		poll.Eventually(t, func() error { // a new queue or topic may have no leader yet
			status, body := c.send(t, "GET", "trine/v1/messages?max=500&"+httpjson.EncodeQuery(o).Encode(), "")
			var found struct{ Items, Missing []any }
			if json.Unmarshal([]byte(body), &found) != nil || status >= 500 || len(found.Missing) > 0 {
				return errors.New(body)
			}
			s.messages += int64(len(found.Items))
			add("messages", []any{o, len(found.Items)})
			return nil
		})
	}
	var group struct {
		Partitions []struct{ Partition, Offset int }
	}
	_, body := c.send(t, "GET", "trine/v1/group?protocol=kafka&name=billing", "")
	check(t, json.Unmarshal([]byte(body), &group))
	add("group billing", group)
	add("nodes", get[[]struct{ Node, State any }](t, c, "trine/v1/nodes?brief"))
	add("cluster", get[struct {
		Version int
		Timeout struct {
			Ms int `json:"timeout_ms"`
		} `json:"failure_timeout"`
		Repair any `json:"repair_after"`
	}](t, c, "trine/v1/cluster"))
	add("default", get[struct{ Replicas int }](t, c, "trine/v1/cluster/replicas"))
	add("brokers", get[any](t, c, "trine/v1/rocketmq/brokers"))
	for _, share := range get[[]any](t, c, "trine/v1/shared") {
		add("share", share)
	}
	for _, retained := range get[items[struct{ Topic string }]](t, c, "trine/v1/mqtt/retained").Items {
		add("retained", retained)
		s.messages++
	}
	for _, session := range get[items[map[string]any]](t, c, "trine/v1/mqtt/sessions").Items {
		add("session", session["client_id"])
	}
	slices.Sort(s.facts)
	return s
}

// diff returns the facts that only one of two states has.
func (s state) diff(other state) (changed []string) {
	for _, fact := range slices.Concat(s.facts, other.facts) {
		if !slices.Contains(s.facts, fact) || !slices.Contains(other.facts, fact) {
			changed = append(changed, fact)
		}
	}
	return changed
}
