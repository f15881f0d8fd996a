//go:build full

package clients

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/tests/support/prometheus"
)

// monitoring is where the dashboards and alert rules are that go with each release.
const monitoring = "../../../release/files/monitoring/"

// choices stand for what a dashboard's user has chosen.
var choices = strings.NewReplacer("$__rate_interval", "10s", "$job", ".*", "$protocol", ".*", "$vhost", ".*", `="$name"`, `=~".*"`)

// TestEveryPanelOfTheDashboardsHasData asks a Prometheus that watches the nodes what each panel asks.
func TestEveryPanelOfTheDashboardsHasData(t *testing.T) {
	useQueues(t, "watched")
	useTopic(t, "watched")
	p := prometheus.Start(t, hosts[0], monitoring+"alerts.yml", strings.Split(addresses("15672", 0), ","),
		map[string]string{"trine": "/metrics", "trine-streams": "/metrics/streams"})
	end := time.Now().Add(time.Minute)
	for _, name := range []string{"overview.json", "queue.json", "nodes.json"} {
		b, err := os.ReadFile(monitoring + name)
		if err != nil {
			t.Fatal(err)
		}
		var board struct {
			Panels []struct {
				Title   string
				Targets []struct{ Expr string }
			}
		}
		if err := json.Unmarshal(b, &board); err != nil || len(board.Panels) < 5 {
			t.Fatalf("%s has %d panels: %v", name, len(board.Panels), err)
		}
		for _, panel := range board.Panels {
			for _, target := range panel.Targets {
				if strings.Contains(target.Expr, `=~"$name"`) { // Grafana does not escape a variable with one value
					t.Errorf("%s, %s: the queue name is used as a regular expression", name, panel.Title)
				}
				expr := choices.Replace(target.Expr)
				n := len(p.Series(t, expr))
				for n == 0 && time.Now().Before(end) {
					time.Sleep(200 * time.Millisecond)
					n = len(p.Series(t, expr))
				}
				if n == 0 {
					t.Errorf("%s, %s: nothing comes of %s", name, panel.Title, expr)
				}
			}
		}
	}
	knowsRules(t, p)
}

// metric finds the names of our metrics in a rule.
var metric = regexp.MustCompile(`\btrine_[a-z_]+`)

// zoneMetrics exist only in clusters with several zones. TestMetricsReportZonesAndCauses in admin checks them.
var zoneMetrics = []string{"trine_zone_streams_at_risk", "trine_zone_metadata_at_risk"}

// findingsMetric exists only while the status has a reason or a warning. TestEveryFindingIsExported in admin/health checks it.
const findingsMetric = "trine_status_findings"

// linkMetrics is the prefix of the metrics that exist only with a link. TestAlertRulesUseExportedMetrics in service/links
// checks them.
const linkMetrics = "trine_link_"

// tierMetrics is the prefix of the metrics that exist only with a bucket. TestTierMetrics in admin/metrics checks them.
const tierMetrics = "trine_tier_"

// backendMetrics is the prefix of the metrics that exist only with an authentication backend. The tests in tests/security/ldap
// check them.
const backendMetrics = "trine_auth_"

// knowsRules looks whether all alert rules are worked out, from metrics that there are.
func knowsRules(t *testing.T, p prometheus.Server) {
	t.Helper()
	type rule struct{ Name, Query, Health, LastError string }
	var all []rule
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		var told struct{ Groups []struct{ Rules []rule } }
		p.Get(t, "rules", &told)
		all = nil
		for _, g := range told.Groups {
			all = append(all, g.Rules...)
		}
		if !slices.ContainsFunc(all, func(r rule) bool { return r.Health == "unknown" }) { // none is still to be worked out
			break
		}
	}
	for _, r := range all {
		if r.Health != "ok" {
			t.Errorf("alert %s is %s: %s", r.Name, r.Health, r.LastError)
		}
		for _, name := range metric.FindAllString(r.Query, -1) {
			if len(p.Series(t, name)) == 0 && name != findingsMetric && !slices.Contains(zoneMetrics, name) && !strings.HasPrefix(name, linkMetrics) &&
				!strings.HasPrefix(name, tierMetrics) && !strings.HasPrefix(name, backendMetrics) {
				t.Errorf("alert %s asks for %s, which no node has", r.Name, name)
			}
		}
	}
	if len(all) == 0 {
		t.Error("there are no alert rules")
	}
}

func TestAlertsAreRaisedWhenTheyShouldBe(t *testing.T) {
	program(t, "", installed("prometheus", "usr", "bin", "promtool"), "test", "rules", filepath.Join("testdata", "alerts.yml"))
}
