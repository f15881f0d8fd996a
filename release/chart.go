package main

import (
	"os"
	"path/filepath"
	"regexp"
)

var chartVersions = regexp.MustCompile(`(?m)^(version|appVersion): .*$`)

// chart packages the Helm chart as helm package does. The chart gets the release's version, so that it refers to
// the image that is built with it.
func (r *release) chart() (string, error) {
	dir, err := os.MkdirTemp("", "trine-chart-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(r.source, "deploy", "helm"))); err != nil {
		return "", err
	}
	metadata := filepath.Join(dir, "Chart.yaml")
	text, err := os.ReadFile(metadata)
	if err != nil {
		return "", err
	}
	if err := os.WriteFile(metadata, chartVersions.ReplaceAll(text, []byte(`$1: "`+r.version+`"`)), 0o644); err != nil {
		return "", err
	}
	files, err := under(dir, ".")
	if err != nil {
		return "", err
	}
	return r.packAs(r.path("trine-%s.tgz", r.version), "trine", files)
}
