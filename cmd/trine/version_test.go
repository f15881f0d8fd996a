package main

import (
	"runtime/debug"
	"strings"
	"testing"
)

// TestVersionNamesReleaseCommitAndDate, and says where the source had changes.
func TestVersionNamesReleaseCommitAndDate(t *testing.T) {
	info := &debug.BuildInfo{Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: "0123abcd"},
		{Key: "vcs.time", Value: "2026-01-02T03:04:05Z"}, {Key: "vcs.modified", Value: "true"}}}
	got := buildOf(info, true).String()
	for _, want := range []string{"trine " + version + "\n", "0123abcd (modified)", "2026-01-02T03:04:05Z"} {
		if !strings.Contains(got, want) {
			t.Errorf("it lacks %q:\n%s", want, got)
		}
	}
	if got := buildOf(nil, false).String(); !strings.HasPrefix(got, "trine "+version) {
		t.Errorf("without build information: %s", got)
	}
}
