package core

import "testing"

func TestRemnantNameKeepsTheQueueAndTheTime(t *testing.T) {
	for _, want := range []Remnant{{"q", 1}, {"a/%2F/b c-1\n/", 1798776504624}} {
		s := Stream{ID: 7, Definition: Definition{Name: want.Queue, Queue: &QueueSettings{}}}
		s.Name = s.ToRemnant(want.DeletedAt).To
		if got, ok := ParseRemnant(s.Name); got != want || !ok || !s.IsRemnant() {
			t.Errorf("%q: got %+v and %v, want %+v", s.Name, got, ok, want)
		}
	}
	for _, name := range []string{"", "q", "deleted/", "deleted/7/q", "deleted/7-1"} {
		if got := OriginalName(name); got != name {
			t.Errorf("%q is not a remnant, but has the original name %q", name, got)
		}
	}
}
