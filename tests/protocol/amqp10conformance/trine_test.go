//go:build full

package amqp10conformance

import (
	"os"
	"testing"

	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

func TestTrineMatchesTheRecording(t *testing.T) {
	dev, err := nodes.Dev(t.TempDir(), 3)
	if err != nil {
		t.Fatal(err)
	}
	defer dev.Stop()
	dev.Until(t, 1, dev.Whole)
	replay := func(t *testing.T, file *transcript, s *scenario) {
		r := newRun(t, cluster{dev.Hosts, func(number int) { dev.Do(t, "kill", number) }}, s.name)
		for _, step := range s.steps {
			want := step.rabbitMQ
			if step.reason != "" {
				want = step.trine
			}
			r.replay(file, step, want)
		}
	}
	forEachScenario(t, loadTranscripts(t, sharedTranscripts), replay)
	forEachScenario(t, loadTranscripts(t, failureTranscript), replay)
}
