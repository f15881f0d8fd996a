//go:build full

package protocols

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"trine/internal/standby"
	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

// takeover is one change of the primary.
type takeover struct {
	from, to *site.Site
	name     string // the prefix of everything that a feature creates for this takeover
	promoted bool
	skip     int64
}

// feature uses a protocol on the old primary, and returns the check for the new one.
type feature func(t *testing.T, o *takeover) (check func(t *testing.T))

var features = map[string]feature{
	"consumer group":      consumerGroup,
	"share group":         shareGroup,
	"transaction":         transaction,
	"idempotent producer": idempotentProducer,
	"shared topic":        sharedTopic,
	"users and quotas":    usersAndQuotas,
	"bindings":            bindings,
	"dead letters":        deadLetters,
	"recent history":      recentHistory,
	"consistent hashing":  consistentHashing,
	"delayed exchange":    delayedExchange,
	"stream queue":        streamQueue,
	"brokers and offsets": brokersAndOffsets,
	"pop":                 pop,
	"delayed and retried": delayedAndRetried,
	"half message":        halfMessage,
	"lite topic":          liteTopic,
	"message counts":      messageCounts,
}

// run prepares the features concurrently, calls takeOver, and checks them.
func (o *takeover) run(t *testing.T, features map[string]feature, takeOver func(t *testing.T)) {
	var prepared, finished sync.WaitGroup
	tookOver, ok := make(chan struct{}), false
	for _, name := range slices.Sorted(maps.Keys(features)) {
		prepared.Add(1)
		finished.Go(func() {
			ready := sync.OnceFunc(prepared.Done)
			defer ready()
			t.Run(name, func(t *testing.T) {
				own := *o
				own.name += "-" + strings.ReplaceAll(name, " ", "-")
				check := features[name](t, &own)
				ready()
				if <-tookOver; ok {
					check(t)
				}
			})
		})
	}
	defer finished.Wait()
	defer close(tookOver)
	prepared.Wait()
	takeOver(t)
	ok = true
}

func (o *takeover) switchOver(t *testing.T) {
	o.to.AwaitCopied(t)
	o.to.Run(t, "link", "switch", site.Link)
	o.from.AwaitPhase(t, "standby")
}

func (o *takeover) promote(t *testing.T) {
	o.from.Kill()
	command := []string{"link", "promote", site.Link, "--yes", "--force"}
	if o.skip != int64(standby.DefaultSkip) {
		command = append(command, "--skip", fmt.Sprint(o.skip))
	}
	o.to.Run(t, command...)
}

var check = nodes.Check

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// expectQuiet fails if a front end has logged a failure that a read-only stream or catalog caused.
func expectQuiet(t *testing.T, s *site.Site) {
	t.Helper()
	for line := range strings.Lines(s.Logs()) {
		if strings.Contains(line, "read-only") && (strings.Contains(line, "WARN") || strings.Contains(line, "ERROR")) {
			t.Errorf("unexpected log entry: %s", line)
		}
	}
}

func TestWholeClusterKeepsItsStateAcrossTakeovers(t *testing.T) {
	large, small := site.Start(t, site.Options{Nodes: 3}), site.Start(t, site.Options{Nodes: 1})
	small.RocketTopic(t, "before", 1, 1) // so that the standby has offsets and producer IDs of its own to forget
	rocket(t, small, "broker-1", updateOffset, fields("consumerGroup", "before", "topic", "before", "queueId", 0, "commitOffset", 0), "")
	small.Run(t, "topic", "delete", "before", "--protocol", "rocketmq", "--yes")
	small.Follow(t, large)
	step := func(name string, run func(t *testing.T)) {
		if !t.Run(name, run) {
			t.FailNow()
		}
	}
	step("standby", func(t *testing.T) {
		for name, prepare := range map[string]feature{"view-group": consumerGroup, "view-share": shareGroup, "view-queue": bindings, "view-pop": pop} {
			prepare(t, &takeover{from: large, to: small, name: name})
		}
		showsGroupsAndQueues(t, small)
	})
	var before map[string]string
	step("switch to one node", func(t *testing.T) {
		o := &takeover{from: large, to: small, name: "first"}
		o.run(t, features, func(t *testing.T) {
			before = metadata(t, large)
			o.switchOver(t)
		})
	})
	step("switch back to three nodes", func(t *testing.T) {
		o := &takeover{from: small, to: large, name: "second"}
		o.run(t, features, o.switchOver)
		expectSameMetadata(t, before, metadata(t, large))
	})
	step("promote one node", func(t *testing.T) {
		o := &takeover{from: large, to: small, name: "third", promoted: true, skip: int64(standby.DefaultSkip)}
		o.run(t, features, func(t *testing.T) {
			noticed := readLostRecords(t, o)
			o.promote(t)
			noticed()
		})
	})
	expectQuiet(t, large)
	expectQuiet(t, small)
}

var namesLink = regexp.MustCompile(`link|not the primary`)

// showsGroupsAndQueues checks what operators see on a standby, and that it refuses changes.
func showsGroupsAndQueues(t *testing.T, s *site.Site) {
	want := map[string]int64{"view-group": 6, "view-share": 3}
	site.Eventually(t, func() error {
		var groups struct {
			Items []struct {
				Name string
				Lag  int64
			}
		}
		err, got := s.API("GET", "guest:guest", "trine/v1/groups", "", &groups), map[string]int64{}
		for _, g := range groups.Items {
			if want[g.Name] != 0 {
				got[g.Name] = g.Lag
			}
		}
		if err == nil && !maps.Equal(got, want) {
			err = fmt.Errorf("the standby shows the lags %v, want %v", got, want)
		}
		return err
	})
	site.Eventually(t, func() error {
		var queue struct{ Messages int }
		err := s.API("GET", "guest:guest", "queues/%2F/view-queue", "", &queue)
		if err == nil && queue.Messages != 1 {
			err = fmt.Errorf("the standby shows %d messages, want 1", queue.Messages)
		}
		return err
	})
	equal(t, "browsed queue", s.Run(t, "consume", "view-queue", "--peek"), "before\n")
	equal(t, "browsed topic", s.Run(t, "consume", "view-group", "--count", "2"), "0\n1\n")
	for _, change := range [][]string{{"topic", "create", "refused"}, {"queue", "create", "refused"},
		{"topic", "create", "refused", "--protocol", "rocketmq"}, {"queue", "purge", "view-queue", "--yes"},
		{"produce", "view-queue", "--retry-timeout", "1s"}, {"produce", "view-group", "--retry-timeout", "1s"},
		{"produce", "view-pop", "--retry-timeout", "1s"}, {"user", "create", "refused"},
		{"group", "delete", "view-group", "--yes"}} {
		if _, err := s.Try("text\n", change...); err == nil || !namesLink.MatchString(err.Error()) {
			t.Errorf("%v on the standby: got %v, want an error that names the reason", change, err)
		}
	}
}
