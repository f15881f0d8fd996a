package maintenance_test

import (
	"log/slog"
	"strings"
	"sync"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/replicas"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth/authtest"
	. "trine/tests/support/rocketmqtest"
)

// startWith starts a front end, and waits until the cluster has stored its configuration.
func startWith(t *testing.T, c topology.Configured) *Server {
	t.Helper()
	s := Serve(t, Options{Configured: c})
	Await(t, "the stored configuration", func() bool { return s.Node.View.Group("broker-1").Configured == c })
	return s
}

// restartWith starts another front end for the same node, and waits until the cluster has stored its configuration.
func restartWith(t *testing.T, s *Server, c topology.Configured) *Client {
	t.Helper()
	again := s.Beside(t, Options{Configured: c})
	Await(t, "the stored configuration", func() bool {
		// The new view has the empty configuration until it is loaded, so it proves nothing by itself.
		return s.Node.View.Group("broker-1").Configured == c && again.Node.View.Group("broker-1").Configured == c
	})
	return again.Dial(t)
}

func wantLines(r *Client, lines ...string) {
	r.T.Helper()
	for _, line := range lines {
		if !r.HasSetting(line) {
			r.T.Errorf("the broker's configuration does not contain %s", line)
		}
	}
}

func TestConfiguredModeConvertsExistingQueues(t *testing.T) {
	s := startWith(t, topology.Configured{Flush: topology.FlushAsync})
	s.MakeTopic(t, "t", 1)
	for _, c := range []struct {
		configured topology.Configured
		want       core.Policy
	}{
		{topology.Configured{Flush: topology.FlushSync}, core.Single(core.FlushEach)},
		{topology.Configured{Mode: topology.ModeAsync, Flush: topology.FlushAsync}, core.Primary(2, core.FlushLazy)},
		{topology.Configured{Mode: topology.ModeSync}, core.Pair(2, 1, core.FlushLazy)},
		{topology.Configured{Mode: topology.ModeStrict, Promote: true}, core.InSync(2, 2, core.FlushLazy)},
		{topology.Configured{Mode: topology.ModeDLedger}, core.Majority(3)},
		{topology.Configured{Mode: topology.ModeSingle}, core.Single(core.FlushLazy)},
	} {
		restartWith(t, s, c.configured)
		Await(t, "the policy "+c.want.Mode(), func() bool {
			return s.Node.View.Topic([]byte("t")).Parts[0].Queues[0].Stream.Load().Policy == c.want
		})
	}
}

func TestLastChangeOfTheModeApplies(t *testing.T) {
	s := startWith(t, topology.Configured{Mode: topology.ModeSync})
	r := s.Dial(t)
	WantCode(t, r.Ask(wire.UpdateBrokerConfig, nil, "trineMode=async"), wire.Success)

	r = restartWith(t, s, topology.Configured{Mode: topology.ModeSync, Flush: topology.FlushSync})
	wantLines(r, "trineMode=async", "flushDiskType=SYNC_FLUSH")
	WantCode(t, r.Ask(wire.UpdateBrokerConfig, nil, "flushDiskType=ASYNC_FLUSH"), wire.Success)

	r = restartWith(t, s, topology.Configured{Mode: topology.ModeSync, Promote: true, Flush: topology.FlushSync})
	wantLines(r, "trineMode=sync", "trinePromote=true", "flushDiskType=ASYNC_FLUSH")

	r = restartWith(t, s, topology.Configured{}) // removing the keys drops no replica
	wantLines(r, "trineMode=sync", "trinePromote=true")
}

func TestOnlyAConfiguredModeOverridesTheClustersReplicas(t *testing.T) {
	for configured, want := range map[topology.Configured]topology.Mode{
		{Flush: topology.FlushSync}: topology.ModeDLedger,
		{Mode: topology.ModeSingle}: topology.ModeSingle,
	} {
		s := startWith(t, configured)
		err := front.AwaitDone(t.Context(), func(done func(error)) { replicas.Set(s.Broker.Cluster(), 3, core.NoRevision, done) })
		if err != nil {
			t.Fatal(err)
		}
		Await(t, "the cluster's setting", func() bool { return s.Node.View.Group("broker-2").Mode == topology.ModeDLedger })
		if got := s.Node.View.Group("broker-1").Mode; got != want {
			t.Errorf("%+v: got mode %s, want %s", configured, got, want)
		}
	}
}

func TestOverriddenModeIsLogged(t *testing.T) {
	configured := topology.Configured{Mode: topology.ModeSync}
	s := startWith(t, configured)
	WantCode(t, s.Dial(t).Ask(wire.UpdateBrokerConfig, nil, "trineMode=async"), wire.Success)
	var log authtest.Log
	s.Beside(t, Options{Configured: configured, Log: slog.New(&log)})
	Await(t, "the warning", func() bool { return strings.Contains(log.Messages(), "is overridden") })
}

func TestConcurrentChangesOfABrokerKeepEachOther(t *testing.T) {
	s := Serve(t, Options{})
	r := s.Dial(t)
	for range 20 {
		for _, lines := range [][]string{{"trineMode=sync", "flushDiskType=SYNC_FLUSH"}, {"trineMode=async", "flushDiskType=ASYNC_FLUSH"}} {
			var requests sync.WaitGroup
			for _, line := range lines {
				requests.Go(func() {
					if err := s.Admin.ConfigureBroker(t.Context(), "broker-1", []string{line}); err != nil {
						t.Error(err)
					}
				})
			}
			requests.Wait()
			wantLines(r, lines...)
		}
	}
}
