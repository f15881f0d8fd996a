package main

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// TestBinaryDoesNotLinkTestLibraries checks the build that includes the drills. Apache's RocketMQ client would add a
// dozen modules to every broker, and run their init functions. Only the benchmarks need FUSE.
func TestBinaryDoesNotLinkTestLibraries(t *testing.T) {
	list := exec.Command("go", "list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", "trine/cmd/trine")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	modules := strings.Fields(string(out))
	if !slices.Contains(modules, "github.com/rabbitmq/amqp091-go") {
		t.Fatalf("the list of modules lacks the drills' AMQP client: %v", modules)
	}
	for _, module := range []string{"github.com/apache/rocketmq-client-go/v2", "github.com/sirupsen/logrus", "github.com/golang/mock",
		"github.com/hanwen/go-fuse/v2"} {
		if slices.Contains(modules, module) {
			t.Errorf("trine links %s; only tests and benchmarks may import it, directly or indirectly", module)
		}
	}
}
