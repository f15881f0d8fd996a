package api

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

var (
	check = nodes.Check
	poll  = nodes.Poller{Timeout: 30 * time.Second, Interval: 100 * time.Millisecond}
)

// cluster is a development cluster that a test has started.
type cluster struct{ *nodes.Cluster }

func startCluster(t *testing.T, size int) cluster {
	t.Helper()
	c := nodes.Must(nodes.DevWithDefaultReplicas(t.TempDir(), size))(t)
	t.Cleanup(c.Stop)
	return cluster{c}
}

// send sends a request as guest to a path below /api/, and returns the status and the body of the response.
func (c cluster) send(t *testing.T, method, path, body string) (int, string) {
	t.Helper()
	r := nodes.Must(http.NewRequest(method, "http://"+c.Address(1, "http")+"/api/"+path, strings.NewReader(body)))(t)
	r.SetBasicAuth("guest", "guest")
	response := nodes.Must(http.DefaultClient.Do(r))(t)
	defer response.Body.Close()
	return response.StatusCode, string(nodes.Must(io.ReadAll(response.Body))(t))
}

// get decodes the response to a request that must succeed.
func get[T any](t *testing.T, c cluster, path string) (result T) {
	t.Helper()
	status, body := c.send(t, "GET", path, "")
	if err := json.Unmarshal([]byte(body), &result); err != nil || status != http.StatusOK {
		t.Fatalf("GET %s: %d %s: %v", path, status, body, err)
	}
	return result
}

// run runs a shell script that must succeed, in which trine is a command for the first node.
func (c cluster) run(t *testing.T, script string) string {
	t.Helper()
	out, err := nodes.Shell("set -e; trine() { \"$0\" \"$@\" --http " + c.Address(1, "http") + "; }\n" + script)
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return out
}

// description has the parts of the OpenAPI description that the tests read.
type description struct {
	Paths      map[string]map[string]endpoint
	Components struct{ Schemas map[string]*schema }
}

type endpoint struct {
	Summary, Description string
	Parameters           []parameter
	RequestBody          *content
	Responses            map[string]content
}

type parameter struct {
	Name, In, Description string
	Required              bool
	Schema                *schema
}

type content struct {
	Content map[string]struct{ Schema *schema }
}

type schema struct {
	Ref         string `json:"$ref"`
	Type        any
	Description string
	Enum        []string
	MinLength   int
	Items       *schema
	AnyOf       []*schema
	Properties  map[string]*schema
	Required    []string
}

func (c cluster) description(t *testing.T) *description {
	t.Helper()
	return get[*description](t, c, "trine/v1/openapi.json")
}

// resolve follows a reference.
func (d *description) resolve(s *schema) *schema {
	if name, ok := strings.CutPrefix(s.Ref, "#/components/schemas/"); ok {
		return d.Components.Schemas[name]
	}
	return s
}

// json returns the schema of a JSON body, or nil.
func (c *content) json() *schema {
	if c == nil {
		return nil
	}
	return c.Content["application/json"].Schema
}

// changes reports whether an endpoint is an administrative change.
func (e *endpoint) changes() bool {
	return slices.ContainsFunc(e.Parameters, func(p parameter) bool { return p.Name == "confirm" })
}
