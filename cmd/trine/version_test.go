package main

import (
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"testing"

	"trine/internal/core"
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

// An operator must be able to tell from a release number which clusters a binary can join. A change that raises
// core.ClusterVersion therefore needs a new release number, with a new entry here and in the manual.
func TestEachReleaseNumberHasOneClusterVersion(t *testing.T) {
	clusterVersions := map[string]int{"0.1.0": 1, "0.2.0": 4, "0.3.0": 6, "0.4.0": 9, "0.5.0": 10, "0.6.0": 11, "0.7.0": 12,
		"0.8.0": 13, "0.9.0": 14, "0.10.0": 15, "0.11.0": 16, "0.12.0": 17, "0.13.0": 18, "0.14.0": 19}
	if want := clusterVersions[release]; core.ClusterVersion != want {
		t.Errorf("release %s has cluster version %d, but core.ClusterVersion is %d; use a new release number",
			release, want, core.ClusterVersion)
	}
	page, err := os.ReadFile("../../docs/operate/UPGRADING.md")
	if err != nil {
		t.Fatal(err)
	}
	for number, version := range clusterVersions {
		text := string(page)
		if strings.Count(text, "\n| "+number+" |") != 1 || !strings.Contains(text, fmt.Sprintf("\n| %s | %d |", number, version)) {
			t.Errorf("UPGRADING.md must list release %s once, with cluster version %d", number, version)
		}
	}
}
