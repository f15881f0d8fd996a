package main

import (
	"fmt"
	"go/ast"
	"strings"
)

// knownBug replaces a condition with another one, or a function with a literal. Both conditions are evaluated, so
// neither may have side effects.
type knownBug struct {
	name              string
	expectedTest      string // tried first, because trying all seeds takes hours
	file, function    string
	original, mutated string
}

// knownBugs are bugs of the kind that random seeds miss most easily.
var knownBugs = []knownBug{
	{
		"recovery trusts the page cache after a failed flush", "TestSeedsSurviveFailedFlushes",
		"internal/journal/datadir/inherited.go", "InheritedRange.Verify",
		"err != nil", "false",
	},
	{
		"leaders on data loops ignore a change of health", "TestSeedsStayAvailableUnderPermanentFaults",
		"internal/core/shard/transfer/manager.go", "Manager.ReviewAll",
		"!r.Leads", "!r.Leads || r.Loop != m.Loop",
	},
	{
		"a replica adopts a flush policy only with a new generation", "TestSeedsPutChangedSettingsIntoEffect",
		"internal/core/shard/local/replica.go", "Replica.Redefine",
		"old == nil || def.Policy != old.Policy || def.Epoch != old.Epoch || def.Leader != old.Leader || def.Changing",
		"old == nil || def.Gen > r.Gen",
	},
	{
		"a leader keeps an unreachable follower", "TestSeedsStayAvailableUnderAimedFaults",
		"internal/core/shard/transfer/successor.go", "Manager.delay",
		"slices.Contains(m.Peers.Own().Unreachable, n)", "false",
	},
	{
		"an unhealthy metadata leader stays", "TestSeedsStayAvailableUnderAimedFaults",
		"internal/core/shard/transfer/manager.go", "Manager.Tick",
		"meta.Leads", "false",
	},
	{
		"status says that the failure of an asynchronous leader loses nothing", "TestSeedsConfirmWhatStatusPredicts",
		"internal/core/forecast/risk.go", "scenario.inSyncLoss",
		"s.Policy.Commit == core.CommitLeader && has(c.failed, homeOf(s.Stream))", "false",
	},
	{
		"status counts a lagging replica in a forecast", "TestSeedsConfirmWhatStatusPredicts",
		"internal/core/forecast/risk.go", "scenario.stores",
		"r.lagging || r.damaged", "r.damaged",
	},
	{
		"status ignores the minimum of in-sync replicas", "TestSeedsConfirmWhatStatusPredicts",
		"internal/core/forecast/risk.go", "scenario.ledBy",
		"refuses || !enough", "refuses && enough",
	},
	{
		"each node stamps and expires by its system clock", "TestSeedsKeepTimeWithWrongClocks",
		"internal/core/clock.go", "Clock.At",
		"-rounding <= d && d <= rounding", "true",
	},
	{
		"a jump of all clocks deletes history at once", "TestSeedsKeepTimeWithWrongClocks",
		"internal/core/clustertime/steps.go", "Keeper.follow",
		"k.now()-before > jumpMin", "false",
	},
	{
		"the correction of a slow clock counts as age", "TestSeedsKeepTimeWithWrongClocks",
		"internal/core/clustertime/steps.go", "Keeper.skip",
		"period.From < period.To", "false",
	},
	{
		"catch-up stalls if the receiver restarts", "TestSeedsMoveReplicasSafely",
		"internal/core/shard/rebuild/catchup.go", "Manager.Disconnected",
		"m.sender.Disconnected", "func(core.NodeID) {}",
	},
	{
		"a lagging node deletes the objects of a new stream", "TestSeedsMoveReplicasSafely",
		"internal/service/tier/sweep.go", "keeper.sweepRemoved",
		"k.node.Sync", "func(done func(error)) { done(nil) }",
	},
	{
		"an unchanged boot ID proves that no write was lost", "TestSeedsSurviveTheLossOfOneCache",
		"internal/journal/identity/run.go", "Store.readRun",
		"!s.report.Clean", "!s.report.Clean && !s.report.SameBoot",
	},
	{
		"the last in-sync replica does not wait for an eligible one", "TestSeedsSurviveTheLossOfOneCache",
		"internal/core/catalog/eligible.go", "elections.leaveInSync",
		"s.BelowMinInSync()", "false",
	},
	{
		"a move does not wait for a partial replica", "TestSeedsMoveReplicasSafely",
		"internal/core/catalog/move.go", "moves.arrived",
		"st.awaitsBackfill(m)", "false",
	},
	{
		"moves are planned without regard to their size", "TestSeedsMoveReplicasSafely",
		"internal/core/planner/space.go", "planner.withRoom",
		"lacking <= 0", "true",
	},
	{
		"heartbeats and metadata wait behind the work for streams", "TestSeedsSettleAfterOverload",
		"internal/core/shard/step/backlog.go", "Backlog.Add",
		"!e.urgent()", "true",
	},
	{
		"a step does all of its work at once", "TestSeedsSettleAfterOverload",
		"internal/core/shard/step/budget.go", "Loop.FullBudget",
		"l.jobs.budget == 0", "true",
	},
}

// locate finds the bug's condition, which must occur exactly once in its function.
func (b knownBug) locate(t *tree) (*mutant, error) {
	f, err := t.file(b.file)
	if err != nil {
		return nil, err
	}
	var found []ast.Expr
	for function, body := range f.functions {
		for n := range ast.Preorder(body) {
			if e, ok := n.(ast.Expr); ok && function == b.function && f.source(e) == b.original {
				found = append(found, e)
			}
		}
	}
	if len(found) != 1 {
		return nil, fmt.Errorf("known bug %q: %s in %s contains %q %d times instead of once; update tests/mutants/known.go",
			b.name, b.function, b.file, b.original, len(found))
	}
	function := "Replace"
	if strings.HasPrefix(b.mutated, "func(") {
		function = "ReplaceFunc"
	}
	return &mutant{name: "known: " + b.name, expectedTest: b.expectedTest, file: f, node: found[0],
		call: call{function: function, after: ", " + b.mutated}}, nil
}
