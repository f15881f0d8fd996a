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

var subject = &sequence.Subject{Generate: generate, Open: open, Rules: slices.Concat(rules, fixes)}

func TestSequencesSurviveFaults(t *testing.T) { subject.CompareUnderFaults(t, 40) }

func TestRecordedSequences(t *testing.T) { subject.Replay(t, "testdata/*.txt") }
