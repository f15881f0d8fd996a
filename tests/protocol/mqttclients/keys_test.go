//go:build full

package mqttclients

import (
	"strings"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/eclipse/paho.golang/paho"
	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

// subscribeEveryWay returns a subscriber for each way in which Trine delivers messages.
func (v *vhost) subscribeEveryWay(t *testing.T, filter string) []*client {
	return []*client{v.connect(t, "qos0").subscribe(0, filter), v.connect(t, "persistent", persistent).subscribe(1, filter),
		v.connect(t, "shared").subscribe(1, "$share/group/"+filter)}
}

func expectTopic(subscribers []*client, payload, topic string) {
	for _, c := range subscribers {
		c.t.Helper()
		equal(c.t, "topic of "+payload+" for "+c.ClientID(), c.expect(payload).Topic, topic)
	}
}

func withHeaders(body string, headers amqp.Table) amqp.Publishing {
	m := persistentText(body)
	m.Headers = headers
	return m
}

// federate copies the messages of amq.topic from an upstream.
func (v *vhost) federate(t *testing.T, uri string) {
	v.api(t, "PUT", "parameters/federation-upstream/"+v.name+"/upstream", map[string]any{"value": map[string]string{"uri": uri}})
	v.api(t, "PUT", "policies/"+v.name+"/federated",
		`{"pattern":"^amq.topic$","apply-to":"exchanges","definition":{"federation-upstream":"upstream"}}`)
}

// awaitBinding waits until amq.topic has bindings with the keys, such as those of a link.
func (v *vhost) awaitBinding(t *testing.T, keys ...string) {
	t.Helper()
	poller.Until(t, "amq.topic has the bindings "+strings.Join(keys, ", "), func() bool {
		var bindings []struct {
			Key string `json:"routing_key"`
		}
		check(t, nodes.API(v.hosts[0], "GET", "guest:guest", "exchanges/"+v.name+"/amq.topic/bindings/source", nil, &bindings))
		missing := map[string]bool{}
		for _, key := range keys {
			missing[key] = true
		}
		for _, b := range bindings {
			delete(missing, b.Key)
		}
		return len(missing) == 0
	})
}

// keyScenarios check that a topic with dots reaches its subscribers on every path. RabbitMQ forgets such dots.
var keyScenarios = scenarios{
	"dotted-topic-from-amqp": func(t *testing.T, v *vhost) {
		const topic, key = "hosts/10.0.0.1", "hosts.10.0.0.1"
		subscribers, channel := v.subscribeEveryWay(t, "hosts/+"), v.bindQueue(t, "all", "amq.topic", "#", nil)
		publishAMQP(t, channel, "amq.topic", key, persistentText("another topic")) // its route is cached
		publishAMQP(t, channel, "amq.topic", key, withHeaders("header", amqp.Table{"x-mqtt-topic": topic}))
		expectTopic(subscribers, "header", topic)
		publishAMQP(t, channel, "amq.topic", "hosts.10~dot~0~dot~0~dot~1", persistentText("escaped"))
		expectTopic(subscribers, "escaped", topic)

		sender := nodes.Must(v.session10(t).NewSender(bounded(t), "/exchanges/amq.topic/"+key, nil))(t)
		check(t, sender.Send(bounded(t), amqp10.NewMessage([]byte("another topic")), nil))
		check(t, sender.Send(bounded(t), &amqp10.Message{Data: [][]byte{[]byte("annotation")},
			Annotations: amqp10.Annotations{"x-mqtt-topic": topic}}, nil))
		expectTopic(subscribers, "annotation", topic)
	},

	"dotted-topic-as-dead-letter": func(t *testing.T, v *vhost) {
		subscribers := v.subscribeEveryWay(t, "hosts/+")
		channel := v.bindQueue(t, "expiring", "amq.fanout", "", amqp.Table{"x-message-ttl": 0, "x-dead-letter-exchange": "amq.topic"})
		publishAMQP(t, channel, "amq.fanout", "hosts.a.b", withHeaders("expired", amqp.Table{"x-mqtt-topic": "hosts/a.b"}))
		expectTopic(subscribers, "expired", "hosts/a.b")
	},

	"dotted-topic-through-a-shovel": func(t *testing.T, v *vhost) {
		subscribers, source := v.subscribeEveryWay(t, "hosts/+"), v.createVhost(t, v.name+"-source")
		source.bindQueue(t, "outgoing", "amq.topic", "#", nil)
		v.api(t, "PUT", "parameters/shovel/"+v.name+"/in", map[string]any{"value": map[string]string{
			"src-uri": "amqp:///" + source.name, "src-queue": "outgoing", "dest-uri": "amqp:///" + v.name, "dest-exchange": "amq.topic"}})
		publisher := source.connect(t, "publisher")
		for _, topic := range []string{"hosts/a.b", "hosts/" + strings.Repeat("x.", 200)} {
			publisher.publish(1, topic, "moved")
			expectTopic(subscribers, "moved", topic)
		}
	},

	"dotted-topic-through-federation": func(t *testing.T, v *vhost) {
		subscribers, upstream := v.subscribeEveryWay(t, "fw/v1.2/+"), v.createVhost(t, v.name+"-upstream")
		v.federate(t, "amqp:///"+upstream.name)
		upstream.awaitBinding(t, "fw.v1%2E2.*")
		publisher := upstream.connect(t, "publisher")
		publisher.publish(1, "fw/v1/2/image", "another topic")
		publisher.publish(1, "fw/v1.2/image.bin", "copied")
		expectTopic(subscribers, "copied", "fw/v1.2/image.bin")
	},

	"reply-to-a-dotted-topic": func(t *testing.T, v *vhost) {
		const topic = "example.org/replies/gateway.1"
		requests, caller := v.consume(t, "amq.topic", "requests"), v.connect(t, "caller").subscribe(1, "example.org/replies/+")
		caller.send(&paho.Publish{Topic: "requests", QoS: 1, Properties: &paho.PublishProperties{ResponseTopic: topic}})
		key, _ := take(t, requests).Headers["x-reply-to-topic"].(string)
		service := v.createUser(t, "service", unrestricted).restrictTopics(t, `^example\.org\.replies\.`, nothing)
		publishAMQP(t, v.channelAs(t, service.name), "amq.topic", key, persistentText("answer"))
		expectTopic([]*client{caller}, "answer", topic)
	},

	"topic-in-cc": func(t *testing.T, v *vhost) {
		subscribers, channel := v.subscribeEveryWay(t, "a/+"), v.channel(t)
		publishAMQP(t, channel, "amq.topic", "other", withHeaders("copy", amqp.Table{"CC": []any{"third", "a.b~dot~c", "a.d"}}))
		expectTopic(subscribers, "copy", "a/b.c")
		publishAMQP(t, channel, "amq.topic", "a.main", withHeaders("once", amqp.Table{"CC": []any{"a.b"}}))
		expectTopic(subscribers, "once", "a/main")
		publishAMQP(t, channel, "amq.topic", "a.end", persistentText("end"))
		expectTopic(subscribers, "end", "a/end")
	},

	"key-with-slashes": func(t *testing.T, v *vhost) {
		subscribers, channel := v.subscribeEveryWay(t, "fw/v1/2/image"), v.channel(t)
		everything := v.connect(t, "everything").subscribe(0, "#") // the node's queue for QoS 0 now gets every message
		publishAMQP(t, channel, "amq.topic", "fw/v1.2/image", persistentText("two words"))
		expectTopic([]*client{everything}, "two words", "fw/v1/2/image")
		publishAMQP(t, channel, "amq.topic", "fw.v1.2.image", persistentText("four words"))
		expectTopic(subscribers, "four words", "fw/v1/2/image")
	},

	"sparkplug-key-for-a-filter-with-slashes": func(t *testing.T, v *vhost) {
		subscribers := v.subscribeEveryWay(t, "spBv1/0/#")
		publishAMQP(t, v.channel(t), "amq.topic", "spBv1.0.plant", persistentText("command"))
		expectTopic(subscribers, "command", "spBv1/0/plant")
	},

	"other-keys-need-permission": func(t *testing.T, v *vhost) {
		u := v.createUser(t, "user", unrestricted).restrictTopics(t, `^public\.[^.]+$`, nothing)
		allowed := "public." + strings.Repeat("x", 248) // the longest key
		longTopic := strings.Replace(allowed, ".", "/", 1) + "/secret"
		publishAMQP(t, v.channelAs(t, u.name), "amq.topic", allowed, persistentText(""))
		for key, headers := range map[string]amqp.Table{"public.a~dot~secret": nil, allowed: {"x-mqtt-topic": longTopic}} {
			channel := v.channelAs(t, u.name)
			closed := channel.NotifyClose(make(chan *amqp.Error, 1))
			check(t, channel.Publish("amq.topic", key, false, false, withHeaders("", headers)))
			equal(t, "reply code", take(t, closed).Code, amqp.AccessRefused)
		}

		conn := nodes.Must(amqp10.Dial(bounded(t), "amqp://"+v.nextHost(), &amqp10.ConnOptions{HostName: "vhost:" + v.name,
			SASLType: amqp10.SASLTypePlain(u.name, "guest")}))(t)
		defer conn.Close()
		sender := nodes.Must(nodes.Must(conn.NewSession(bounded(t), nil))(t).NewSender(bounded(t), "/exchanges/amq.topic/"+allowed, nil))(t)
		err := sender.Send(bounded(t), &amqp10.Message{Data: [][]byte{{}}, Annotations: amqp10.Annotations{"x-mqtt-topic": longTopic}}, nil)
		if err == nil || !strings.Contains(err.Error(), "write access to topic") {
			t.Errorf("AMQP 1.0: got %v, want a refusal of the topic", err)
		}
	},
}
