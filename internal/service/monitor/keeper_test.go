package monitor

import (
	"context"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/auth"
	"trine/internal/service/bulk"
)

// emptyCoordinator lists no groups, like a coordinator that is loading.
type emptyCoordinator struct {
	Keeper
	node    core.NodeID
	commits []core.Kind // the results of the next commits; the last one repeats
}

func (c *emptyCoordinator) Protocol() sharing.Protocol                { return "kafka" }
func (c *emptyCoordinator) Groups(context.Context) ([]Group, error)   { return nil, nil }
func (c *emptyCoordinator) Clients(context.Context) ([]Client, error) { return nil, nil }
func (c *emptyCoordinator) Homes(string) []core.NodeID                { return []core.NodeID{c.node} }

func (c *emptyCoordinator) SetOffsets(context.Context, string, []Progress) error {
	kind := c.commits[0]
	if len(c.commits) > 1 {
		c.commits = c.commits[1:]
	}
	if kind == core.OK {
		return nil
	}
	return core.Fail("commit", kind, "refused")
}

func TestGroupIsMissingOnlyIfItsCoordinatorConfirmsIt(t *testing.T) {
	for name, test := range map[string]struct {
		commits         []core.Kind
		lookup, offsets core.Kind
	}{
		"ready":                    {[]core.Kind{core.OK}, core.NotExist, core.OK},
		"loading":                  {[]core.Kind{core.Unavailable}, core.Unavailable, core.Unavailable},
		"loaded during the list":   {[]core.Kind{core.Unavailable, core.OK}, core.Unavailable, core.Unavailable},
		"replaced during the list": {[]core.Kind{core.OK, core.Unavailable}, core.Unavailable, core.Unavailable},
		"standby":                  {[]core.Kind{core.NotWritable}, core.NotExist, core.NotWritable},
	} {
		t.Run(name, func(t *testing.T) {
			b := fronttest.New()
			defer b.Close()
			coordinator := &emptyCoordinator{node: b.Self().Node, commits: test.commits}
			s := New(b, auth.NewNodes(b.Cluster(), nil), []Source{coordinator}, nil)
			defer s.Close()
			if _, err := s.Group(t.Context(), "kafka", "billing"); core.KindOf(err) != test.lookup {
				t.Errorf("lookup: got %v, want the kind %v", err, test.lookup)
			}
			coordinator.commits = test.commits
			if _, err := s.CommittedOffsets(t.Context(), &bulk.Target{Protocol: "kafka"}, "billing"); core.KindOf(err) != test.offsets {
				t.Errorf("offsets: got %v, want the kind %v", err, test.offsets)
			}
		})
	}
}
