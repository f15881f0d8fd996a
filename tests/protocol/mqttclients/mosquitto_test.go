//go:build full

package mqttclients

import (
	"bufio"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/paho"

	"trine/tests/support/nodes"
)

// mosquittoTools runs mosquitto_pub, mosquitto_sub and mosquitto_rr, which do not support WebSocket.
type mosquittoTools struct {
	*vhost
	t       *testing.T
	version string
}

func (m mosquittoTools) command(tool string, args ...string) *exec.Cmd {
	// Without stdbuf, the tools buffer their debug output.
	cmd := exec.CommandContext(bounded(m.t), "stdbuf", append([]string{"-oL", tool, "-V", m.version, "-h", m.nextHost(),
		"-u", m.name + ":guest", "-P", "guest"}, args...)...)
	cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+m.t.TempDir()) // The tools read default options from there.
	return cmd
}

// run runs a tool to its end, and returns the words that it printed.
func (m mosquittoTools) run(tool string, args ...string) []string {
	m.t.Helper()
	output, err := m.command(tool, args...).CombinedOutput()
	if err != nil {
		m.t.Fatalf("%s %q: %v: %s", tool, args, err, output)
	}
	return strings.Fields(string(output))
}

// subscribe starts mosquitto_sub, and returns when it has subscribed. It sends each message to the inbox as QOS:PAYLOAD.
func (m mosquittoTools) subscribe(inbox chan<- string, args ...string) *os.Process {
	m.t.Helper()
	cmd := m.command("mosquitto_sub", append(args, "-d", "-F", "message %q:%p")...)
	lines := bufio.NewScanner(nodes.Must(cmd.StdoutPipe())(m.t))
	check(m.t, cmd.Start())
	m.t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	for !strings.HasPrefix(lines.Text(), "Subscribed") {
		if !lines.Scan() {
			m.t.Fatalf("mosquitto_sub %q ended before it had subscribed", args)
		}
	}
	go func() {
		for lines.Scan() {
			if message, ok := strings.CutPrefix(lines.Text(), "message "); ok {
				inbox <- message
			}
		}
	}()
	return cmd.Process
}

func testMosquittoTools(t *testing.T, v *vhost) {
	for _, version := range []string{"mqttv31", "mqttv311", "mqttv5"} {
		t.Run(version, func(t *testing.T) {
			m := mosquittoTools{v.createVhost(t, version), t, version}
			m.testQoS()
			m.testStoredMessages()
			m.testWill()
			if !v.rabbitMQ {
				m.testSharedSubscription()
			}
			if version == "mqttv5" {
				m.testRequest()
			}
		})
	}
}

func (m mosquittoTools) testQoS() {
	for level := range differs(m.vhost, 3, 2) { // RabbitMQ has no QoS 2.
		qos, inbox := strconv.Itoa(level), make(chan string, 10)
		m.subscribe(inbox, "-t", "qos/"+qos, "-q", qos)
		args := []string{"-t", "qos/" + qos, "-q", qos, "-m", "hello"}
		if level > 0 || !m.rabbitMQ { // RabbitMQ can lose a QoS 0 message if the TLS connection is closed right after it.
			args = append(args, "-p", "8883", "--cafile", m.authority.File)
		}
		m.run("mosquitto_pub", args...)
		equal(m.t, "message", take(m.t, inbox), qos+":hello")
	}
}

func (m mosquittoTools) testStoredMessages() {
	session := []string{"-i", "device", "-c", "-q", "1", "-t", "commands"}
	m.run("mosquitto_sub", append(session, "-E")...)
	m.run("mosquitto_pub", "-t", "commands", "-q", "1", "-m", "open")
	equal(m.t, "message of the session", m.run("mosquitto_sub", append(session, "-C", "1")...), []string{"open"})

	m.run("mosquitto_pub", "-t", "lamps/1", "-q", "1", "-m", "on", "-r")
	filter := differs(m.vhost, "lamps/#", "lamps/1") // RabbitMQ sends no retained messages for a filter with wildcards.
	equal(m.t, "retained message", m.run("mosquitto_sub", "-t", filter, "-C", "1", "-F", "%t %r %p"), []string{"lamps/1", "1", "on"})
}

func (m mosquittoTools) testWill() {
	inbox := make(chan string, 10)
	m.subscribe(inbox, "-t", "status", "-q", "1")
	device := m.subscribe(inbox, "-t", "unused", "--will-topic", "status", "--will-payload", "offline", "--will-qos", "1")
	check(m.t, device.Kill())
	equal(m.t, "will", take(m.t, inbox), "1:offline")
}

func (m mosquittoTools) testSharedSubscription() {
	inbox := make(chan string, 10)
	for range 2 {
		m.subscribe(inbox, "-t", "$share/workers/jobs", "-q", "1")
	}
	var got []string
	for _, job := range []string{"a", "b", "c"} {
		m.run("mosquitto_pub", "-t", "jobs", "-q", "1", "-m", job)
		got = append(got, take(m.t, inbox))
	}
	equal(m.t, "messages of both members", slices.Sorted(slices.Values(got)), []string{"1:a", "1:b", "1:c"})
}

func (m mosquittoTools) testRequest() {
	service := m.connect(m.t, "service").subscribe(1, "ping")
	service.AddOnPublishReceived(func(r paho.PublishReceived) (bool, error) {
		_, err := service.Publish(m.t.Context(), &paho.Publish{Topic: r.Packet.Properties.ResponseTopic, Payload: []byte("pong")})
		return true, err
	})
	equal(m.t, "response", m.run("mosquitto_rr", "-t", "ping", "-e", "replies/1", "-m", "ping"), []string{"pong"})
}
