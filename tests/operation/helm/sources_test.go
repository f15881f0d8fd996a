package helm

import (
	"bytes"
	"os"
	"regexp"
	"testing"

	"trine/tests/support/nodes"

	"go.yaml.in/yaml/v3"
)

const chart = "../../../deploy/helm"

var check = nodes.Check

func readFile(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(name)
	check(t, err)
	return text
}

func TestChartVersionEqualsTheRelease(t *testing.T) {
	release := regexp.MustCompile(`(?m)^const release = "(.+)"$`).FindSubmatch(readFile(t, "../../../cmd/trine/version.go"))
	var metadata map[string]any
	check(t, yaml.Unmarshal(readFile(t, chart+"/Chart.yaml"), &metadata))
	for _, key := range []string{"version", "appVersion"} {
		if metadata[key] != string(release[1]) {
			t.Errorf("Chart.yaml has %s %v, but the release is %s", key, metadata[key], release[1])
		}
	}
}

// A chart cannot read files outside its directory.
func TestChartHasTheCurrentAlertRules(t *testing.T) {
	if !bytes.Equal(readFile(t, chart+"/files/alerts.yml"), readFile(t, "../../../release/files/monitoring/alerts.yml")) {
		t.Error("the chart's rules are out of date; run: cp release/files/monitoring/alerts.yml deploy/helm/files/")
	}
}
