package server

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"trine/internal/server/configimport"
)

// container is one of Compose's services, or of a pod's containers.
type container struct {
	Image       string
	Environment map[string]any // Compose's
	Env         []struct {     // Kubernetes'
		Name, Value string
		ValueFrom   any `yaml:"valueFrom"`
	}
}

// TestFilesForContainersDescribeNodesThatStart reads each service's variables as the image does.
func TestFilesForContainersDescribeNodesThatStart(t *testing.T) {
	files, err := filepath.Glob("../../deploy/*/*.yaml")
	files = slices.DeleteFunc(files, func(f string) bool { return strings.Contains(f, "/deploy/helm/") }) // see tests/operation/helm
	if err != nil || len(files) < 5 {
		t.Fatalf("%v %v", files, err)
	}
	image, err := os.ReadFile("../../release/files/container.toml")
	if err != nil {
		t.Fatal(err)
	}
	settings := filepath.Join(t.TempDir(), "trine.toml")
	if err := os.WriteFile(settings, image, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		nodes := 0
		for d := yaml.NewDecoder(bytes.NewReader(text)); ; {
			var f struct {
				Services map[string]container
				Spec     struct {
					Template struct {
						Spec struct{ Containers []container }
					}
				}
			}
			if err := d.Decode(&f); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				t.Fatalf("%s: %v", file, err)
			}
			all := f.Spec.Template.Spec.Containers
			for name, s := range f.Services {
				if filepath.Base(file) != "haproxy.yaml" {
					all = append(all, s)
				} else if !strings.HasPrefix(name, "haproxy") {
					all = append(all, withOverride(t, name, s))
				}
			}
			for _, c := range all {
				nodes++
				t.Run(fmt.Sprint(filepath.Base(file), " ", nodes), func(t *testing.T) { starts(t, &c, settings) })
			}
		}
		if nodes == 0 && strings.Contains(string(text), "image:") {
			t.Errorf("%s: no service is found", file)
		}
	}
}

// withOverride returns a service of the Compose cluster with the variables that another file adds to it.
func withOverride(t *testing.T, name string, override container) container {
	var cluster struct{ Services map[string]container }
	text, err := os.ReadFile("../../deploy/compose/cluster.yaml")
	if err = errors.Join(err, yaml.Unmarshal(text, &cluster)); err != nil || cluster.Services[name].Environment == nil {
		t.Fatalf("failed to read service %s of cluster.yaml: %v", name, err)
	}
	maps.Copy(cluster.Services[name].Environment, override.Environment)
	return cluster.Services[name]
}

// composeDefault matches a variable with a default value, which Docker Compose substitutes.
var composeDefault = regexp.MustCompile(`\$\{\w+:-([^}]*)\}`)

func starts(t *testing.T, c *container, settings string) {
	if name, _, _ := strings.Cut(c.Image, ":"); name != "trine" {
		t.Errorf("it runs %q", c.Image)
	}
	given := map[string]string{imageVariable: "1"}
	for name, value := range c.Environment {
		given[name] = composeDefault.ReplaceAllString(fmt.Sprint(value), "$1")
	}
	for _, e := range c.Env {
		if given[e.Name] = e.Value; e.Value == "" {
			given[e.Name] = "1" // what the cluster puts there: the node's number, a secret
		}
	}
	if given["TRINE_PEERS"] != "" && given["RABBITMQ_USERNAME"] != "" && given["RABBITMQ_PASSWORD"] == "" {
		given["RABBITMQ_PASSWORD"] = "exported" // as the instructions for the Compose cluster require
	}
	var variables []string
	for name, value := range given {
		t.Setenv(name, value)
		variables = append(variables, name+"="+value)
	}
	for name, like := range misspelled(variables) {
		t.Errorf("%s is no setting: %s is", name, like)
	}
	now := preset()
	if err := errors.Join(now.load(settings, pflag.NewFlagSet("", pflag.ContinueOnError)), now.check()); err != nil {
		t.Error(err)
	}
	if v := now.values(); len(now.Peers) > 0 && (v["amqp.settings.default_pass"] == "" || v["anonymous-from"] != "[none]") {
		t.Errorf("a new cluster has no first administrator, or serves anonymous clients from %s", v["anonymous-from"])
	}
	if want, _ := now.wantedReplicas(1); len(now.Peers) > 0 && want != 3 {
		t.Errorf("a new cluster gets %d replicas, want 3", want)
	}
	for _, l := range now.adopted {
		if l.Status != configimport.Imported {
			t.Errorf("%s has no effect: %s", l.Name, l.Why)
		}
	}
}

func TestSystemdNeverStopsRestartingTheNode(t *testing.T) {
	text, err := os.ReadFile("../../release/files/trine.service")
	if err != nil {
		t.Fatal(err)
	}
	unit, service, _ := strings.Cut(string(text), "[Service]") // systemd ignores a key in the wrong section
	if !strings.Contains(unit, "\nStartLimitIntervalSec=0\n") || !strings.Contains(service, "\nRestart=on-failure\n") {
		t.Errorf("the unit has a start limit, or is not restarted:\n%s", text)
	}
}
