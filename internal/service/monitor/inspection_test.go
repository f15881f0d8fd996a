package monitor

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// scriptedInspector returns the next result that it is sent.
type scriptedInspector struct {
	Source
	results chan error
}

func (i scriptedInspector) Inspect(ctx context.Context, _ *Survey) ([]Warning, error) {
	select {
	case err := <-i.results:
		return []Warning{{Kind: "backlog"}}, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestSlowInspectionDelaysTheStatusBrieflyAndAFailedOneKeepsItsWarnings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inspector := scriptedInspector{results: make(chan error)}
		s := &Survey{ctx: t.Context(), sources: []Source{inspector}, inspection: inspection{warnings: map[int][]Warning{}}}
		began := time.Now()
		s.StartInspection()(t.Context())
		if waited, warnings := time.Since(began), s.ProtocolWarnings(); waited != inspectionWait || len(warnings) > 0 {
			t.Errorf("waited for %v, and got %v", waited, warnings)
		}
		for _, result := range []error{nil, errors.New("a node is down")} {
			s.StartInspection()
			inspector.results <- result
			synctest.Wait()
			if warnings := s.ProtocolWarnings(); len(warnings) != 1 {
				t.Errorf("after the result %v, got %v", result, warnings)
			}
			time.Sleep(inspectionAgeMax)
		}
	})
}

func TestOnlyVeryManyGroupsWithoutMembersCauseAWarning(t *testing.T) {
	s := &Survey{}
	s.commits.last = append(slices.Repeat([]Group{{Name: "console"}}, unusedGroupsMax-1), Group{Members: []Member{{}}})
	if warnings := s.unusedGroups(); len(warnings) > 0 {
		t.Errorf("got %v", warnings)
	}
	s.commits.last = append(s.commits.last, Group{Name: "console"})
	if warnings := s.unusedGroups(); len(warnings) != 1 || !strings.Contains(warnings[0].Text, "trine group delete") {
		t.Errorf("got %v", warnings)
	}
}
