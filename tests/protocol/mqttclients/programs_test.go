//go:build full

package mqttclients

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"trine/tests/support/nodes"
)

func TestOtherClientsWorkThroughThreeNodes(t *testing.T) {
	t.Parallel()
	startTrine(t, 3).run(t, otherClients)
}

var otherClients = scenarios{
	"paho-python": func(t *testing.T, v *vhost) {
		v.runProgram(t, nodes.Installed("venv/bin/python"), "-B", "python/paho_scenarios.py")
	},
	"mqttjs-node": func(t *testing.T, v *vhost) {
		v.runProgram(t, "env", "CLIENT_MODULES="+nodes.Installed("node"), "node", "node/node.mjs")
	},
	"mqttjs-browser": func(t *testing.T, v *vhost) {
		v.runProgram(t, "env", "CLIENT_MODULES="+nodes.Installed("node"), "BROWSER_MODULES="+nodes.Installed("console"),
			"BROWSER="+nodes.Must(exec.LookPath("chromium"))(t), "node", "node/browser.mjs")
	},
	"hivemq": func(t *testing.T, v *vhost) {
		v.runProgram(t, "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
			"-cp", nodes.Installed("java/rabbitmq-4/lib/*"), "java/HiveMqScenarios.java")
	},
	"mosquitto": testMosquittoTools,
}

// unsupportedByRabbitMQ matches the scenarios that must fail on RabbitMQ, because it lacks their feature.
var unsupportedByRabbitMQ = regexp.MustCompile(`(qos-2|retained-wildcard|shared-subscription)$`)

// runProgram runs a program with the environment that doc.go describes, and reports its scenarios as subtests.
func (v *vhost) runProgram(t *testing.T, command ...string) {
	ctx, cancel := context.WithTimeout(t.Context(), 4*timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	stepTimeout := differs(v, timeout, 20*time.Second) // Some scenarios time out on RabbitMQ.
	cmd.Env = append(os.Environ(), "HOSTS="+strings.Join(v.hosts, ","), "MQTT_USER="+v.name+":guest",
		"CA_FILE="+v.authority.File, fmt.Sprint("TIMEOUT_SECONDS=", stepTimeout.Seconds()))
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	output, err := cmd.Output()

	reported := 0
	for line := range strings.Lines(string(output)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || fields[0] != "PASS" && fields[0] != "FAIL" {
			continue
		}
		reported++
		t.Run(fields[1], func(t *testing.T) {
			if mustFail := v.rabbitMQ && unsupportedByRabbitMQ.MatchString(fields[1]); mustFail != (fields[0] == "FAIL") {
				t.Errorf("unexpected result: %s", line)
			}
		})
	}
	if err != nil || reported == 0 || t.Failed() {
		t.Errorf("the program reported %d scenarios and ended with error %v:\n%s", reported, err, stderr.Bytes()[max(0, stderr.Len()-8000):])
	}
}
