package groupconfig

import (
	"maps"
	"testing"

	"trine/internal/core"
)

func TestAttributesOfAGroupAreSetOneByOne(t *testing.T) {
	s := NewStore()
	for _, c := range []struct {
		change string
		want   map[string]string // nil: refused
	}{
		{`{"+priority.factor":"30"}`, map[string]string{"priority.factor": "30"}},
		{`{}`, map[string]string{"priority.factor": "30"}},
		{`{"+priority.factor":"101"}`, nil},
		{`{"+priority.factor":"most"}`, nil},
		{`{"+colour":"blue"}`, nil},
		{`{"-priority.factor":""}`, map[string]string{}},
		{`{"-priority.factor":""}`, map[string]string{}}, // administrators tell every broker
	} {
		put, err := s.PutJSON([]byte(`{"groupName":"g","attributes":` + c.change + `}`))
		if err != nil {
			if c.want != nil {
				t.Errorf("%s: %v", c.change, err)
			}
			continue
		}
		s.Changed(&core.Document{Key: put.Key, Value: put.Value})
		if got := s.Of("g").Attributes; !maps.Equal(got, c.want) {
			t.Errorf("%s: %v, not %v", c.change, got, c.want)
		}
	}
	if f := s.Of("g").PriorityFactor(); f != 100 {
		t.Errorf("without the attribute, %d %% of the requests go by priority", f)
	}
	s.Changed(&core.Document{Key: groupPrefix + "old", Value: []byte(`{"groupName":"old","attributes":{"+priority.factor":"0"}}`)})
	if f := s.Of("old").PriorityFactor(); f != 0 {
		t.Errorf("what an earlier release stored is read as %d", f)
	}
}
