package server

import (
	"cmp"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"trine/internal/front"
	"trine/internal/front/replicas"
	"trine/internal/service/auth"
)

// replicasAfterStart starts a node, and returns the cluster's default number of replicas once the node has done its part.
func replicasAfterStart(t *testing.T, host, dir, args string) (stored int, stop func()) {
	t.Helper()
	c, flags := standard(host, 0), pflag.NewFlagSet("", pflag.ContinueOnError)
	c.flags(flags)
	err := flags.Parse(append(strings.Fields(args), "--data", dir, "--scheduler-placeholder=false"))
	tierOptions, errTier := c.tierOptions()
	if err := cmp.Or(err, errTier, c.check()); err != nil {
		t.Fatal(err)
	}
	c.TLS.loaded = &[]reloader{}
	s := &server{config: c, log: slog.New(slog.DiscardHandler), hashCost: auth.MinHashCost, fail: func(err error) { t.Error(err) }}
	if err := s.start(t.Context(), liveWithoutSignals(c), tierOptions); err != nil {
		s.stop(false)
		t.Fatal(err)
	}
	eventually(t, "the node has stored the setting, if it has to", func() bool {
		_, err := os.Stat(filepath.Join(dir, initialReplicasName))
		return os.IsNotExist(err) && front.Refresh(t.Context(), s.seam.Cluster()) == nil
	})
	stored, _ = replicas.Get(s.seam.Cluster())
	return stored, func() { s.stop(false) }
}

func TestInitialReplicasApplyOnlyToANewCluster(t *testing.T) {
	const first, second, initial = "127.0.245.1", "127.0.245.2", "--initial-replicas 3"
	old, interrupted := t.TempDir(), t.TempDir()
	for _, step := range []struct {
		name, dir, args string
		want            int
	}{
		{"new cluster", t.TempDir(), initial, 3},
		{"new cluster that opts out", old, initial + " --replicas 1", 1},
		{"cluster without the setting", interrupted, "", 1},
	} {
		got, stop := replicasAfterStart(t, first, step.dir, step.args)
		stop()
		if got != step.want {
			t.Errorf("%s: got %d replicas, want %d", step.name, got, step.want)
		}
	}

	upgraded, stop := replicasAfterStart(t, first, old, initial)
	joined, stopSecond := replicasAfterStart(t, second, t.TempDir(), initial+" --node 2 --peers 1="+first+":7400")
	stopSecond()
	stop()
	if upgraded != 1 || joined != 1 {
		t.Errorf("an existing cluster has %d replicas after a restart, and %d after a new node has joined; want 1", upgraded, joined)
	}

	crashed := config{Data: interrupted, InitialReplicas: 3} // it has formed the cluster, but not stored the setting
	if err := crashed.recordNewCluster(); err != nil {
		t.Fatal(err)
	}
	resumed, stop := replicasAfterStart(t, first, interrupted, initial)
	stop()
	if resumed != 3 {
		t.Errorf("after a crash: got %d replicas, want 3", resumed)
	}
}
