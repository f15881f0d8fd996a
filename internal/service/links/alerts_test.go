package links

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"trine/internal/util/prom"
)

func TestAlertRulesUseExportedMetrics(t *testing.T) {
	rules, err := os.ReadFile("../../../release/files/monitoring/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	c := newTestCluster(t)
	running, _ := c.create()
	var page prom.Page
	wantError(t, c.managers[running].Metrics(t.Context(), nil, &page), "")
	names := regexp.MustCompile(`\btrine_link_[a-z_]+`).FindAllString(string(rules), -1)
	if len(names) == 0 {
		t.Fatal("no alert rule uses a metric of links")
	}
	for _, name := range names {
		if !strings.Contains(string(page.Text), "\n"+name+"{") {
			t.Errorf("an alert rule uses %s, which is not exported", name)
		}
	}
}
