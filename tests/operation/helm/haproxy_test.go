//go:build full && linux

package helm

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"trine/tests/support/nodes"
)

const balanced = "testdata/haproxy.yaml"

// haproxyObject has the fields of HAProxy's Service and Deployment that the tests use.
type haproxyObject struct {
	Kind string
	Spec struct {
		Ports    []struct{ Port int }
		Template struct {
			Spec struct {
				InitContainers []struct {
					Args []string
					Env  []struct{ Name, Value string }
				} `yaml:"initContainers"`
				Containers []struct{ Command []string }
			}
		}
	}
}

func renderHAProxy(t *testing.T, args ...string) map[string]haproxyObject {
	t.Helper()
	out, err := render("", append(args, "--show-only", "templates/haproxy.yaml")...)
	check(t, err)
	objects := map[string]haproxyObject{}
	for decoder := yaml.NewDecoder(strings.NewReader(out)); ; {
		var object haproxyObject
		err := decoder.Decode(&object)
		if errors.Is(err, io.EOF) {
			return objects
		}
		check(t, err)
		objects[object.Kind] = object
	}
}

// TestHAProxyAcceptsItsConfigurationAndServesThePortsOfItsService runs the init container's command.
func TestHAProxyAcceptsItsConfigurationAndServesThePortsOfItsService(t *testing.T) {
	program, err := nodes.Program()
	check(t, err)
	for _, args := range [][]string{{"--set", "haproxy.enabled=true"}, {"--values", balanced}} {
		dir, objects := t.TempDir(), renderHAProxy(t, args...)
		for name, text := range renderObject(t, "configmap.yaml", args...)["data"].(map[string]any) {
			check(t, os.WriteFile(filepath.Join(dir, name), []byte(text.(string)), 0o600))
		}
		inDir := func(args []string) []string {
			return strings.Fields(strings.NewReplacer("/etc/trine/config", dir, "/etc/haproxy", dir).Replace(strings.Join(args, " ")))
		}
		pod := objects["Deployment"].Spec.Template.Spec
		configure := exec.Command(program, inDir(pod.InitContainers[0].Args)...)
		configure.Env = []string{"TRINE_IMAGE=1"}
		for _, e := range pod.InitContainers[0].Env {
			configure.Env = append(configure.Env, e.Name+"="+e.Value)
		}
		if out, err := configure.CombinedOutput(); err != nil || len(out) > 0 {
			t.Fatalf("%q: the init container returned %v, and printed %s", args, err, out)
		}
		validate := exec.Command(nodes.Installed("haproxy", "usr", "sbin", "haproxy"), append(inDir(pod.Containers[0].Command[1:]), "-c")...)
		libraries, err := filepath.Glob(nodes.Installed("haproxy", "usr", "lib", "*-linux-*"))
		check(t, err)
		validate.Env = []string{"LD_LIBRARY_PATH=" + strings.Join(libraries, ":")}
		if out, err := validate.CombinedOutput(); err != nil {
			t.Errorf("%q: haproxy -c: %v\n%s", args, err, out)
		}

		var bound, published []int
		for _, m := range regexp.MustCompile(`bind \S+:(\d+)`).FindAllSubmatch(readFile(t, filepath.Join(dir, "haproxy.cfg")), -1) {
			port, _ := strconv.Atoi(string(m[1])) // only digits match
			bound = append(bound, port)
		}
		for _, p := range objects["Service"].Spec.Ports {
			published = append(published, p.Port)
		}
		slices.Sort(bound)
		slices.Sort(published)
		if len(bound) == 0 || !slices.Equal(bound, published) {
			t.Errorf("%q: HAProxy listens on %v, but its Service has %v", args, bound, published)
		}
	}
}

// With --reuse-values, a release of an older chart has no haproxy values other than those on the command line.
func TestHAProxyHasItsDefaultsWithReusedValues(t *testing.T) {
	older := t.TempDir()
	check(t, os.CopyFS(older, os.DirFS(chart)))
	values := parseYAML(t, readFile(t, chart+"/values.yaml"))
	delete(values, "haproxy")
	text, err := yaml.Marshal(values)
	check(t, err)
	check(t, os.WriteFile(filepath.Join(older, "values.yaml"), text, 0o600))
	for _, setting := range []string{"replicaCount=3", "haproxy.enabled=true"} {
		want, err := renderTree(map[string]any{}, "--set", setting)
		check(t, err)
		got, err := tool("", "helm", "template", "trine", older, "--kube-version", "1.34.0", "--set", setting)
		if err != nil || got != want {
			t.Errorf("%s: got %v and\n%s\nwant\n%s", setting, err, got, want)
		}
	}
}

func TestNodesAdvertiseHAProxyAndTheirCertificateCoversIt(t *testing.T) {
	for host, args := range map[string][]string{
		"trine-haproxy.default.svc.cluster.local": {"--values", balanced, "--set", "haproxy.hostname=,haproxy.service=null"},
		"mq.invalid": {"--values", balanced},
	} {
		if files := fmt.Sprint(renderObject(t, "configmap.yaml", args...)); strings.Count(files, `load-balancer = "`+host+`"`) != 3 {
			t.Errorf("not all nodes advertise %s: %s", host, files)
		}
		if names := renderObject(t, "certificate.yaml", args...)["spec"].(map[string]any)["dnsNames"].([]any); !slices.Contains(names, any(host)) {
			t.Errorf("%s not found in %v", host, names)
		}
	}
}

// expectSameHAProxyConfiguration compares what HAProxy's init container derives from a node's file with what the running
// nodes report.
func (c *cluster) expectSameHAProxyConfiguration(t *testing.T) {
	generate := func(args ...string) string {
		out := c.trine(append([]string{"config", "haproxy", "--container", "--address", external}, args...)...)
		return out[max(strings.Index(out, "\nglobal\n"), 0):] // without the warnings
	}
	running, planned := generate(), generate("--from-config", "/etc/trine/config/node-1.toml")
	if running != planned {
		t.Errorf("the running cluster has\n%s\nbut its file has\n%s", running, planned)
	}
}
