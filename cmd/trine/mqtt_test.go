package main

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"

	"trine/tests/support/nodes"
)

// mqttNode is a node with sessions and retained messages, as operators see it.
type mqttNode struct {
	*prey
	web
}

func (n *mqttNode) await(token paho.Token) {
	n.t.Helper()
	if !token.WaitTimeout(scriptMax) || token.Error() != nil {
		n.t.Fatalf("MQTT request failed or timed out: %v", token.Error())
	}
}

// connect connects a client with a persistent session and a will.
func (n *mqttNode) connect(broker, clientID string) paho.Client {
	n.t.Helper()
	c := paho.NewClient(paho.NewClientOptions().AddBroker(broker).SetClientID(clientID).SetProtocolVersion(4).SetKeepAlive(0).
		SetCleanSession(false).SetAutoReconnect(false).SetConnectTimeout(scriptMax).SetWill("wills/"+clientID, "gone", 1, false))
	n.await(c.Connect())
	n.t.Cleanup(func() { c.Disconnect(0) })
	return c
}

// expect runs trine until its output matches all patterns. A leading ! negates a pattern.
func (n *mqttNode) expect(args string, patterns ...string) {
	n.t.Helper()
	n.eventually(func() string {
		out, _ := exec.Command(n.proc.Program, append(strings.Fields(args), "--http", n.web.at)...).CombinedOutput()
		return string(out)
	}, patterns...)
}

func (n *mqttNode) eventually(output func() string, patterns ...string) {
	n.t.Helper()
	nodes.Poller{Timeout: scriptMax, Interval: 100 * time.Millisecond}.Await(n.t, "output", func() error {
		out := output()
		for _, p := range patterns {
			if p, absent := strings.CutPrefix(p, "!"); regexp.MustCompile("(?m)"+p).MatchString(out) == absent {
				return fmt.Errorf("pattern %s (absent: %t) in\n%s", p, absent, out)
			}
		}
		return nil
	})
}

func (n *mqttNode) expectAt(path string, patterns ...string) {
	n.t.Helper()
	n.eventually(func() string { return n.ask("guest", "GET", path, "", 200) }, patterns...)
}

func TestOperatorsManageMQTTSessionsAndRetainedMessages(t *testing.T) {
	t.Parallel()
	const host = "127.0.219.3"
	p := startOn(t, host, "--mqtt", host+":1883", "--web-mqtt", host+":15675")
	n := &mqttNode{p, web{t, p.at["http"]}}
	n.expect("mqtt sessions list", `^No MQTT sessions\.$`)
	n.expect("mqtt retained list", `^No retained messages\.$`)

	away := n.connect("tcp://"+host+":1883", "away")
	n.await(away.Subscribe("commands/+/x", 1, nil))
	away.Disconnect(uint(scriptMax.Milliseconds()))
	sensor := n.connect("ws://"+host+":15675/ws", "sensor")
	clean := paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + host + ":1883").SetKeepAlive(0).SetConnectTimeout(scriptMax))
	n.await(clean.Connect())
	n.await(clean.Subscribe("relayed/#", 0, nil))
	n.expect("status", `^OK +1 node, 1 queue or topic\.`, `^queue +mqtt-subscription-away`, `!amqp/mqtt/`, `!relay`)
	n.expect("status --all", `^internal +amqp/mqtt/sessions/0 `, `amq\.mqtt\.relay`)
	n.expectAt("/api/bindings", `"commands\.\*\.x"`, `!relay`)
	clean.Disconnect(uint(scriptMax.Milliseconds()))
	for _, m := range [][2]string{{"public/a", "on\x1b[2J"}, {"public/long", "a" + strings.Repeat("é", 200)}, {"private/b", "\xff\x00"}} {
		n.await(sensor.Publish(m[0], 1, true, m[1]))
	}

	n.expect("mqtt sessions list", `^away +/ +guest +offline +- .* 1$`, `^sensor +/ +guest +connected +5 .* never +0$`)
	n.expect("mqtt sessions list --state offline", `^away`, `!sensor`)
	n.expect("mqtt sessions list SENS", `^sensor`, `!away`)
	n.expect("mqtt sessions show away", `^Queue +mqtt-subscription-away`, `^commands/\+/x +1$`)
	n.expect("mqtt sessions show sensor", `^Will topic +wills/sensor$`)
	n.expect("mqtt sessions list -p missing", `virtual host "missing": not found`)
	n.expect("mqtt retained list", `^public/a +1 .* "on\\x1b`, `é \.\.\. \(401 bytes\)$`, `^private/b .*\(2 bytes, binary\)$`)
	n.expect("mqtt retained list public/+ --limit 1", `^public/a`, `1 more message is not shown`, `!public/long`)
	n.expect("mqtt retained list a/#/b", `is not a topic filter`)
	n.expect("mqtt retained show public/long", `^Message +a(é){200}$`)
	n.expect("mqtt retained show public/#", `is not a topic name`)
	n.expect("client list --protocol mqtt", `^mqtt/3\.1\.1 .* guest +sensor `)
	n.expectAt("/api/connections", `"protocol":"Web MQTT 3-1-1"`, `"client_properties":\{[^}]*"client_id":"sensor"`)
	n.expectAt("/api/overview", `"port":1883,"protocol":"mqtt"`, `"port":15675,"protocol":"http/web-mqtt"`)
	n.expectAt("/metrics", `^trine_mqtt_sessions\{state="connected"\} 1$`, `^trine_mqtt_sessions\{state="offline"\} 1$`,
		`^trine_mqtt_retained_messages 3$`, `^trine_mqtt_wills_total 0$`, `^rabbitmq_global_messages_received_total\{protocol="mqtt311"\} 3$`)
	n.checkPermissions()

	n.expect("mqtt sessions delete --offline-for 1h", `^No MQTT sessions have been offline`)
	n.expect("mqtt sessions delete --offline-for 30d", `^No MQTT sessions have been offline for 720h`)
	n.expect("mqtt sessions delete --all --offline-for 1ms", `^Deleted 1 session\.$`)
	n.expect("mqtt sessions delete sensor", `^Deleted session "sensor"\.$`)
	n.expect("mqtt sessions show away", `"away": not found`)
	n.expect("mqtt retained delete private/b", `^Deleted the retained message`)
	n.expect("mqtt retained show private/b", `"private/b": not found`)
	n.expect("queue list", `!mqtt-subscription`)
	n.expectAt("/metrics", `^trine_mqtt_sessions\{state="connected"\} 0$`, `^trine_mqtt_retained_messages 1$`, `^trine_mqtt_wills_total 1$`)
}

// checkPermissions sends each request as users with different rights. It deletes only the retained message public/a.
func (n *mqttNode) checkPermissions() {
	for _, u := range []struct{ name, tag, configure, write, read string }{
		{"untagged", "", ".*", ".*", ".*"}, {"outsider", "administrator", "", "", ""}, {"watcher", "monitoring", "^$", "^$", "^$"},
		{"limited", "administrator", "^$", "^$", ".*"}, {"topical", "management", ".*", ".*", ".*"},
	} {
		n.ask("guest", "PUT", "/api/users/"+u.name, fmt.Sprintf(`{"password":%q,"tags":%q}`, u.name, u.tag), 201)
		if u.read != "" {
			n.ask("guest", "PUT", "/api/permissions/%2F/"+u.name,
				fmt.Sprintf(`{"configure":%q,"write":%q,"read":%q}`, u.configure, u.write, u.read), 201)
		}
	}
	// The pattern for reading allows the filter public/#, but not every topic that it matches.
	n.ask("guest", "PUT", "/api/topic-permissions/%2F/topical", `{"exchange":"amq.topic","write":"^public\\.a$","read":"^public\\..$"}`, 201)
	const api, no = "/api/trine/v1/mqtt/", 403
	for _, c := range []struct {
		method, path string
		statuses     [6]int
	}{
		{"GET", "sessions", [6]int{401, no, 200, 200, 200, no}},
		{"GET", "session?client_id=away", [6]int{401, no, 200, 200, 200, no}},
		{"DELETE", "session?client_id=away", [6]int{401, no, no, no, no, no}},
		{"GET", "retained", [6]int{401, no, no, no, 200, no}},
		{"GET", "retained?vhost=missing", [6]int{401, no, no, no, no, no}},
		{"GET", "retained/message?topic=public/a", [6]int{401, no, no, no, 200, 200}},
		{"GET", "retained/message?topic=private/b", [6]int{401, no, no, no, 200, no}},
		{"DELETE", "retained/message?topic=private/b", [6]int{401, no, no, no, no, no}},
	} {
		for i, user := range []string{"unknown", "untagged", "outsider", "watcher", "limited", "topical"} {
			n.ask(user, c.method, api+c.path, "", c.statuses[i])
		}
	}
	var list struct{ Items []struct{ Topic string } }
	text := n.ask("topical", "GET", api+"retained?filter="+url.QueryEscape("public/#"), "", 200)
	if err := json.Unmarshal([]byte(text), &list); err != nil || fmt.Sprint(list.Items) != "[{public/a}]" {
		n.t.Errorf("a user with topic permissions got %s (%v)", text, err)
	}
	n.ask("topical", "DELETE", api+"retained/message?topic=public/a", "", 204)
}
