package reconcile

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
)

// fixture reconciles streams with two documents, which contain a retention time and a number of replicas.
type fixture struct {
	front.Core
	t    *testing.T
	node *fronttest.Broker

	intercept   func([]core.Change) error // runs before each Put of the reconciler, and can make it fail
	syncErr     error
	syncs, puts int
	extraCost   int

	comparisons, mostComparisons int // since the last Sync
}

type testCluster struct {
	front.Cluster
	f *fixture
}

func (f *fixture) Cluster() front.Cluster { return testCluster{f.node.Cluster(), f} }

func (c testCluster) Sync(done func(error)) {
	c.Cluster.Sync(func(error) {
		c.f.syncs++
		c.f.comparisons = 0
		done(c.f.syncErr)
	})
}

func (c testCluster) Put(changes []core.Change, done func(core.Revision, error)) {
	c.f.puts++
	if err := c.f.intercept(changes); err != nil {
		c.Cluster.Sync(func(error) { done(0, err) })
		return
	}
	c.Cluster.Put(changes, done)
}

func accept([]core.Change) error { return nil }

func mirror(replicas int) core.Policy { return core.Mirror(replicas, core.FlushEach) }

// run creates streams without retention and with two replicas. The test starts the reconciler.
func run(t *testing.T, streams int, body func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		node := fronttest.New(fronttest.Nodes(3))
		defer node.Close()
		f := &fixture{Core: node, t: t, node: node, intercept: accept}
		var changes []core.Change
		for i := range streams {
			changes = append(changes, definition(i))
		}
		f.put(changes...)
		body(f)
	})
}

func definition(i int) core.Change {
	return core.Change{Define: &core.Definition{Name: fmt.Sprint("s", i), Policy: mirror(2), Labels: ModeOf(mirror(2)).Labels(nil)}}
}

func setting(key string, value int) core.Change {
	return core.Change{Key: key, Value: []byte(strconv.Itoa(value))}
}

func (f *fixture) start() {
	values := map[string]int{}
	r := New(f, Options{
		Target: func(*core.Stream) Target {
			f.comparisons++
			f.mostComparisons = max(f.mostComparisons, f.comparisons)
			p := mirror(cmp.Or(values["replicas"], 2))
			return Target{Mode: ModeOf(p), Policy: p, Keep: &core.Keep{MsMax: int64(values["retention"])}}
		},
		ExtraCost: func(*core.Stream) int { return f.extraCost },
		Sources:   func(*core.Stream) []string { return []string{"retention"} },
		Serves:    func(n *core.NodeInfo) bool { return n.Rack == "" },
		Log:       slog.New(slog.DiscardHandler),
	})
	f.node.Cluster().Watch("", func(docs []core.Document) {
		for _, d := range docs {
			values[d.Key], _ = strconv.Atoi(string(d.Value))
		}
		r.ReviewAll()
	})
	f.Streams().Watch("", r.StreamChanged)
	synctest.Wait()
}

func (f *fixture) submit(changes ...core.Change) {
	f.node.Cluster().Put(changes, func(_ core.Revision, err error) {
		if err != nil {
			f.t.Error(err)
		}
	})
}

func (f *fixture) put(changes ...core.Change) {
	f.submit(changes...)
	synctest.Wait()
}

// overtake commits changes just before the reconciler's next Put.
func (f *fixture) overtake(changes ...core.Change) {
	f.intercept = func([]core.Change) error {
		f.intercept = accept
		f.submit(changes...)
		return nil
	}
}

func sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// expect checks how many streams have a retention and a number of replicas.
func (f *fixture) expect(want int, retention int64, replicas int) {
	f.t.Helper()
	got := slices.DeleteFunc(f.Streams().List(""), func(s *core.Stream) bool { return s.Keep.MsMax != retention || s.Policy.Copies != replicas })
	if len(got) != want {
		f.t.Errorf("%d streams have a retention of %d ms and %d replicas, want %d", len(got), retention, replicas, want)
	}
}

func (f *fixture) expectIdle() {
	f.t.Helper()
	sleep(time.Minute)
	f.syncs, f.puts = 0, 0
	sleep(time.Minute)
	if f.syncs+f.puts > 0 {
		f.t.Errorf("%d syncs and %d puts while all streams match", f.syncs, f.puts)
	}
}

func TestStartCorrectsAllStreamsInBoundedSteps(t *testing.T) {
	const streams = 3 * comparisonsPerStep
	run(t, streams, func(f *fixture) {
		f.put(setting("retention", 5))
		f.overtake(core.Change{Stream: "s999"}, core.Change{Stream: "s2500"}, definition(streams))
		f.start()
		f.expect(streams-1, 5, 2)
		if f.mostComparisons > comparisonsPerStep+changesPerStep || f.puts > 2*streams/changesPerStep {
			t.Errorf("up to %d comparisons in a step, and %d puts", f.mostComparisons, f.puts)
		}
		f.expectIdle()
	})
}

func TestExpensiveTargetsShortenTheSteps(t *testing.T) {
	const streams, perStep = 50, 4
	run(t, streams, func(f *fixture) {
		f.extraCost = comparisonsPerStep / perStep
		f.put(setting("retention", 5))
		f.start()
		f.expect(streams, 5, 2)
		f.put(setting("retention", 6))
		f.expect(streams, 6, 2)
		if f.mostComparisons != perStep {
			t.Errorf("up to %d comparisons in a step, want %d", f.mostComparisons, perStep)
		}
		f.expectIdle()
	})
}

func TestMatchingStreamCausesNoRequest(t *testing.T) {
	run(t, 1, func(f *fixture) {
		f.start()
		f.put(definition(1))
		if f.syncs+f.puts > 0 {
			t.Errorf("%d syncs and %d puts", f.syncs, f.puts)
		}
	})
}

func TestOutdatedCorrectionIsRefusedOrUndone(t *testing.T) {
	run(t, 1, func(f *fixture) {
		f.start()
		f.Streams().Watch("", func(s *core.Stream, _ bool) {
			if s.Keep.MsMax != 0 {
				t.Error("a retention was applied after it had been removed")
			}
		})
		f.overtake(core.Change{Key: "retention"})
		f.put(setting("retention", 5))
		f.overtake(core.Change{Key: "replicas"}) // it is not among the sources
		f.put(setting("replicas", 3))
		f.expect(1, 0, 2)
		f.expectIdle()
	})
}

func TestNodeTakesOverFromAnEarlierOne(t *testing.T) {
	for name, change := range map[string]func(*core.NodeInfo){
		"failed":           func(n *core.NodeInfo) { n.Alive = false },
		"stopping":         func(n *core.NodeInfo) { n.Leaving = true },
		"witness":          func(n *core.NodeInfo) { n.Witness = true },
		"without protocol": func(n *core.NodeInfo) { n.Rack = "none" },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 3, func(f *fixture) {
				nodes, earlier := f.Cluster().Nodes(), core.NodeInfo{Alive: true}
				f.node.SetNodes(append(nodes, earlier))
				f.start()
				f.put(setting("retention", 5))
				sleep(time.Minute)
				f.expect(3, 0, 2)
				change(&earlier)
				f.node.SetNodes(append(nodes, earlier))
				sleep(time.Second)
				f.expect(3, 5, 2)
				f.expectIdle()
			})
		})
	}
}

func TestNothingChangesWithoutCurrentMetadata(t *testing.T) {
	run(t, 1, func(f *fixture) {
		f.syncErr = &core.Error{Kind: core.Unavailable}
		f.put(setting("retention", 5))
		f.start()
		sleep(time.Minute)
		f.expect(1, 0, 2)
		f.node.Cluster().Sync(func(error) { f.syncErr = nil })
		sleep(time.Second)
		f.expect(1, 5, 2)
	})
}

func TestRefusedModeBlocksNothingElseAndIsRetried(t *testing.T) {
	run(t, 20, func(f *fixture) {
		f.intercept = func(changes []core.Change) error {
			if slices.ContainsFunc(changes, func(c core.Change) bool { return c.Stream == "s7" && c.Alter.Policy != nil }) {
				return &core.Error{Kind: core.Refused}
			}
			return nil
		}
		f.start()
		f.put(setting("retention", 5), setting("replicas", 1))
		f.expect(19, 5, 1)
		f.expect(1, 5, 2)
		before := f.puts
		sleep(time.Minute)
		if retries := f.puts - before; retries > 10 {
			t.Errorf("%d retries in a minute", retries)
		}
		f.node.Cluster().Sync(func(error) { f.intercept = accept })
		sleep(retryTicksMax * time.Second)
		f.expect(20, 5, 1)
		f.expectIdle()
	})
}

func TestCorrectionThatKeepsBeingUndoneIsRepeatedAfterAPause(t *testing.T) {
	run(t, 1, func(f *fixture) {
		f.start()
		f.put(setting("retention", 5))
		for range correctionsMax {
			f.put(core.Change{Stream: "s0", Alter: &core.Alteration{Keep: &core.Keep{}}})
		}
		f.expect(1, 0, 2)
		sleep(time.Second)
		f.expect(1, 5, 2)
	})
}

func TestOverrideLastsUntilTheConfiguredModeChanges(t *testing.T) {
	run(t, 1, func(f *fixture) {
		f.start()
		f.put(core.Change{Stream: "s0", Alter: &core.Alteration{Policy: new(mirror(1)), Keep: &core.Keep{MsMax: 9}}})
		f.expect(1, 0, 1)
		f.put(setting("retention", 5))
		f.expect(1, 5, 1)
		f.put(setting("replicas", 3))
		f.expect(1, 5, 3)
	})
}

func TestCopyIsComparedOnlyAfterItsTakeover(t *testing.T) {
	run(t, 1, func(f *fixture) {
		setRole := func(role core.Role) {
			f.put(core.Change{Stream: "s0", Alter: &core.Alteration{Role: &core.RoleChange{Role: role}}})
		}
		f.start()
		setRole(core.RoleFollowing)
		f.put(setting("retention", 5), setting("replicas", 3))
		f.expect(1, 0, 2)
		setRole(core.RoleOwn)
		f.expect(1, 5, 2)
		f.put(setting("replicas", 1))
		f.expect(1, 5, 1)
	})
}
