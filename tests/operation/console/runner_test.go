//go:build full

package console

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/service/tier/s3/s3test"
	"trine/tests/support/nodes"
)

// storiesTimeout is how long one story file may take on a busy machine.
const storiesTimeout = 8 * time.Minute

var (
	workDir string         // removed after the last test
	shared  *nodes.Cluster // started by the first call of sharedCluster
	bucket  *s3test.Server // of shared
)

func TestMain(m *testing.M) {
	os.Exit(nodes.Main(func() int {
		var err error
		if workDir, err = os.MkdirTemp("", "trine-console-"); err != nil {
			fmt.Println(err)
			return 1
		}
		defer os.RemoveAll(workDir)
		code := m.Run()
		if shared != nil {
			shared.Stop()
			bucket.Close()
		}
		filtered := flag.Lookup("test.run").Value.String()+flag.Lookup("test.list").Value.String()+os.Getenv("CONSOLE_STORY") != ""
		if pages := untestedPages(); code == 0 && !filtered && len(pages) > 0 {
			fmt.Println("FAIL: no story loads", pages)
			return 1
		}
		return code
	}))
}

// sharedCluster returns a three-node development cluster with a bucket, which tests use one after another.
// Give your objects unique names, and do not stop its nodes or change cluster-wide settings.
func sharedCluster(t *testing.T) *nodes.Cluster {
	t.Helper()
	if shared == nil {
		bucket = nodes.Must(s3test.Start())(t)
		for _, setting := range append(bucket.Env(), "TRINE_TIER_URL="+bucket.URL(), "TRINE_TIER_ENDPOINT="+bucket.Endpoint,
			"TRINE_TIER_UPLOAD_INTERVAL=1s", "TRINE_AUDIT_STREAM=true") {
			name, value, _ := strings.Cut(setting, "=")
			t.Setenv(name, value)
			defer os.Unsetenv(name) // other clusters have no bucket
		}
		c, err := nodes.DevAt("127.0.2.1", filepath.Join(workDir, "shared"), 3)
		if err != nil {
			t.Fatal(err)
		}
		shared = c
	}
	return shared
}

// runStories runs a story file against the first node of c and reports each story as a subtest.
// The NAME=VALUE pairs in env are added to its environment; CONSOLE_AT overrides the console's URL.
func runStories(t *testing.T, c *nodes.Cluster, file string, env ...string) {
	t.Helper()
	// The headless shell has the same engine, and spends no CPU time on the browser's own interface.
	browser, err := exec.LookPath("chromium-headless-shell")
	if err != nil {
		browser, err = exec.LookPath("chromium")
	}
	if err != nil {
		t.Fatalf("%v: tests/install installs it", err)
	}
	program, err := nodes.Program()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), storiesTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "node", file)
	cmd.Env = append(os.Environ(),
		"CONSOLE_AT=http://"+c.Hosts[0]+":15672/", "CONSOLE_BROWSER="+browser, "CONSOLE_TRINE="+program,
		"CONSOLE_DATA="+c.Data, "CONSOLE_MODULES="+nodes.Installed("console"), "CONSOLE_LOADED="+loadedLog())
	cmd.Env = append(cmd.Env, env...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil || len(out) == 0 {
		t.Errorf("%s failed or ran no story: %v: %s", file, err, stderr.Bytes())
	}
	for line := range bytes.Lines(out) {
		var result struct {
			Story, Log, Error string
			Ms                int
		}
		if err := json.Unmarshal(line, &result); err != nil {
			t.Errorf("%s: unexpected output: %s", file, line)
			continue
		}
		t.Run(result.Story, func(t *testing.T) {
			t.Logf("%d ms %s", result.Ms, result.Log)
			if result.Error != "" {
				t.Error(result.Error)
			}
		})
	}
}

// loadedLog returns the name of the file in which browsers list the paths that they requested.
func loadedLog() string { return filepath.Join(workDir, "loaded") }

// untestedPages returns the console's page modules that no story has loaded.
func untestedPages() []string {
	log, _ := os.ReadFile(loadedLog()) // without it, all pages are reported
	loaded := strings.Split(string(log), "\n")
	pages, _ := filepath.Glob("../../../internal/admin/console/static/pages/*.js") // the pattern is valid
	return slices.DeleteFunc(pages, func(page string) bool {
		return slices.Contains(loaded, "pages/"+filepath.Base(page))
	})
}
