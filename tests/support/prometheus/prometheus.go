// Package prometheus runs the Prometheus that tests/install has unpacked, for tests of dashboards and alert rules.
package prometheus

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"trine/tests/support/nodes"
)

// Server is a Prometheus that scrapes and evaluates its rules every second.
type Server struct{ address string }

// Start runs a server on host until the test ends. It scrapes the targets as guest; paths has a path for each job.
func Start(t *testing.T, host, rules string, targets []string, paths map[string]string) Server {
	t.Helper()
	dir := t.TempDir()
	text := fmt.Sprintf("global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [%s]\nscrape_configs:\n",
		nodes.Must(filepath.Abs(rules))(t))
	for job, path := range paths {
		text += fmt.Sprintf("  - {job_name: %s, metrics_path: %s, basic_auth: {username: guest, password: guest}, "+
			"static_configs: [{targets: [%s]}]}\n", job, path, strings.Join(targets, ", "))
	}
	config := filepath.Join(dir, "prometheus.yml")
	nodes.Check(t, os.WriteFile(config, []byte(text), 0o600))
	s := Server{host + ":9090"}
	process := nodes.Must(nodes.StartOther(filepath.Join(dir, "log"), nodes.Installed("prometheus", "usr", "bin", "prometheus"),
		"--config.file", config, "--storage.tsdb.path", filepath.Join(dir, "data"), "--web.listen-address", s.address))(t)
	t.Cleanup(process.Stop)
	nodes.Check(t, process.Await("Server is ready to receive web requests"))
	return s
}

// Get decodes the data of a response of the API into result.
func (s Server) Get(t *testing.T, path string, result any) {
	t.Helper()
	r := nodes.Must(http.Get("http://" + s.address + "/api/v1/" + path))(t)
	defer r.Body.Close()
	response := struct {
		Error string
		Data  any
	}{Data: result}
	if err := json.NewDecoder(r.Body).Decode(&response); err != nil || response.Error != "" {
		t.Fatalf("%s: %v, %s", path, err, response.Error)
	}
}

// Series returns the labels of each series that an expression has now.
func (s Server) Series(t *testing.T, expr string) (labels []map[string]string) {
	t.Helper()
	var found struct {
		Result []struct{ Metric map[string]string }
	}
	s.Get(t, "query?query="+url.QueryEscape(expr), &found)
	for _, r := range found.Result {
		labels = append(labels, r.Metric)
	}
	return labels
}
