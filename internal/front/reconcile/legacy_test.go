package reconcile

import (
	"testing"

	"trine/internal/core"
)

type fixedCluster struct{ id string }

func (c fixedCluster) Get(string) (core.Document, bool) {
	return core.Document{Value: []byte(c.id)}, c.id != ""
}

var clusterA = fixedCluster{"a"}

func targetOf(p core.Policy, retention int64) Target {
	return Target{Mode: ModeOf(p), Policy: p, Keep: &core.Keep{MsMax: retention}, Inherited: true}
}

// newStream returns a stream with the ID 1 and a retention of 100 ms, which c has created and compared.
func newStream(t *testing.T, c Cluster, p core.Policy) *core.Stream {
	s := &core.Stream{ID: 1, Definition: core.Definition{Policy: p, Keep: core.Keep{MsMax: 100}, Labels: ModeOf(p).Labels(nil)}}
	converge(t, c, s, targetOf(p, 100))
	return s
}

// legacyStream is like newStream, but the stream has the labels of a cluster before 0.11.0.
func legacyStream(t *testing.T, c Cluster, p core.Policy) *core.Stream {
	s := newStream(t, c, p)
	s.Labels = withField(s.Labels, verifiedField, string(ModeOf(p))+":"+identity(c, s))
	return s
}

func TestRecordIsTrustedOnlyForItsOwnStream(t *testing.T) {
	labelsIn := func(c Cluster) []byte { return legacyStream(t, c, mirror(3)).Labels }
	mode, current := string(ModeOf(mirror(3))), newStream(t, clusterA, mirror(3)).Labels
	for name, tt := range map[string]struct {
		stream  core.Stream
		labels  []byte
		trusted bool
	}{
		"same stream":                  {core.Stream{ID: 1}, labelsIn(clusterA), true},
		"cluster had no ID":            {core.Stream{ID: 1}, labelsIn(fixedCluster{}), true},
		"restored in the same cluster": {core.Stream{ID: 2}, labelsIn(clusterA), false},
		"restored with the same ID":    {core.Stream{ID: 1}, labelsIn(fixedCluster{id: "b"}), false},
		"restored with a longer ID":    {core.Stream{ID: 12}, labelsIn(fixedCluster{}), false},
		"written by 0.10.0":            {core.Stream{ID: 1}, withField(nil, configuredField, mode), false},
		"restored through 0.10.0":      {core.Stream{ID: 1}, withField(Restored(&core.Definition{Labels: current}), configuredField, mode), false},
		"taken over":                   {core.Stream{ID: 1, Takeover: &core.Takeover{Revision: 9}}, labelsIn(clusterA), false},
	} {
		s := tt.stream
		s.Policy, s.Keep.MsMax, s.Labels = mirror(3), 100, tt.labels
		expect := func(replicas int, retention int64) {
			t.Helper()
			if s.Policy.Copies != replicas || s.Keep.MsMax != retention {
				t.Errorf("%s: %d replicas and %d ms, want %d and %d", name, s.Policy.Copies, s.Keep.MsMax, replicas, retention)
			}
		}
		converge(t, clusterA, &s, targetOf(mirror(2), 10))
		if tt.trusted {
			expect(2, 10)
		} else {
			expect(3, 100)
		}
		converge(t, clusterA, &s, targetOf(mirror(1), 5))
		expect(1, 5)
	}
}

func TestAlterationDuringARollbackSurvivesTheNextUpgrade(t *testing.T) {
	lazy := func(replicas int) core.Policy { return core.Mirror(replicas, core.FlushLazy) }
	for name, tt := range map[string]struct{ before, configured, actual, want core.Policy }{
		"same configuration":        {mirror(2), mirror(2), lazy(1), lazy(1)},
		"safer alteration":          {lazy(2), lazy(3), mirror(3), mirror(3)},
		"weaker alteration":         {mirror(2), mirror(3), lazy(3), lazy(3)},
		"fewer replicas":            {mirror(2), mirror(3), mirror(1), mirror(1)},
		"other mode":                {mirror(3), mirror(2), core.Majority(3), core.Majority(3)},
		"change was not applied":    {mirror(3), mirror(2), mirror(3), mirror(2)},
		"change was partly applied": {lazy(2), mirror(3), lazy(3), mirror(3)},
	} {
		s := legacyStream(t, clusterA, tt.before)
		s.Policy = tt.actual
		converge(t, clusterA, s, targetOf(tt.configured, 100))
		if s.Policy != tt.want {
			t.Errorf("%s: the policy is %+v, want %+v", name, s.Policy, tt.want)
		}
	}
}
