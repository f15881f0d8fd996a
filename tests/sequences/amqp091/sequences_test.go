//go:build full

package amqp091

import (
	"os"
	"slices"
	"testing"

	"trine/tests/support/nodes"
	"trine/tests/support/sequence"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

var subject = &sequence.Subject{Generate: generate, Open: open, Account: account, Drain: drainCommands, Rules: rules}

func TestSequencesSurviveFaults(t *testing.T) { subject.CompareUnderFaults(t, 40) }

func TestRulesExcuseNoLoss(t *testing.T) {
	subject.CheckRulesExcuseNoLoss(t, "testdata/rules/losses.txt")
}

func TestLateDeadLetterExplainsOnlyTheDropOfARequeuedMessage(t *testing.T) {
	steps := sequence.Transcript{
		{Command: "declare q1 type=quorum max-length=1 dead-letter=q2", Got: []string{"queues q1=0"}},
		{Command: "declare q2 type=quorum max-length=1", Got: []string{"queues q1=0 q2=0"}},
		{Command: "publish q2", Got: []string{"queues q1=0 q2=1"}},
		{Command: "publish q1 count=2", Got: []string{"queues q1=1 q2=1"}},
	}
	for readyAfterConsume, wantMissing := range map[string]int{"1": 0, "0": 1} {
		var ledger sequence.Ledger
		account(append(slices.Clone(steps),
			sequence.Step{Command: "consume a q2", Got: []string{"q2/a1 m1", "queues q1=1 q2=" + readyAfterConsume}},
			sequence.Step{Command: "close a", Got: []string{"queues q1=1 q2=1"}},
			sequence.Step{Command: "drain", Got: []string{"q1/drain2-auto m3", "q2/drain3-auto m2 death=q1:maxlen:1", "queues q1=0 q2=0"}},
		), &ledger)
		if missing := ledger.Missing(); len(missing) != wantMissing {
			t.Errorf("with %s ready messages in q2, %v are missing; want %d", readyAfterConsume, missing, wantMissing)
		}
	}
}

func TestRecordedSequences(t *testing.T) { subject.Replay(t, "testdata/*.txt") }
