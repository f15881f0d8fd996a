package mqttclients

import (
	"slices"
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/paho"
	"github.com/eclipse/paho.golang/paho/extensions/rpc"

	"trine/tests/support/nodes"
)

func TestPahoForGoWorksThroughThreeNodes(t *testing.T) {
	t.Parallel()
	startTrine(t, 3).run(t, paho5Scenarios, paho3Scenarios)
}

var paho5Scenarios = scenarios{
	"v5-qos": func(t *testing.T, v *vhost) {
		publisher := v.connect(t, "publisher")
		for qos := range differs[byte](v, 3, 2) { // RabbitMQ has no QoS 2.
			subscriber := v.connect(t, "").subscribe(qos, "rooms/+/temperature")
			publisher.publish(qos, "rooms/1/temperature", numbers(20)...)
			last := subscriber.expect(numbers(20)...)
			equal(t, "QoS", last.QoS, qos)
			equal(t, "topic", last.Topic, "rooms/1/temperature")
			subscriber.disconnect()
		}
		equal(t, "granted QoS", publisher.trySubscribe(paho.SubscribeOptions{Topic: "a", QoS: 2}), differs[reason](v, 2, 1))
	},

	"v5-transports": func(t *testing.T, v *vhost) {
		large := strings.Repeat("0123456789", 20_000)
		for transport := range ports {
			c := v.connect(t, transport, over(transport)).subscribe(1, transport)
			c.publish(1, transport, "small", large)
			c.expect("small", large)
		}
	},

	"v5-persistent-session": func(t *testing.T, v *vhost) {
		first := v.connect(t, "device", persistent, manualAcks).subscribe(1, "commands/#")
		equal(t, "Session Present of a new session", first.connack.SessionPresent, false)
		publisher := v.connect(t, "publisher")
		publisher.publish(1, "commands/a", "unacknowledged")
		first.expect("unacknowledged")
		first.disconnect()
		publisher.publish(1, "commands/b", numbers(5)...)

		second := v.connect(t, "device", persistent, manualAcks)
		equal(t, "Session Present", second.connack.SessionPresent, true)
		equal(t, "DUP flag", second.expect("unacknowledged").Duplicate(), true)
		second.expect(numbers(5)...)

		clean := v.connect(t, "device")
		second.expectClosed(sessionTakenOver)
		equal(t, "Session Present after a clean start", clean.connack.SessionPresent, false)
		clean.subscribe(1, "end")
		publisher.publish(1, "commands/c", "for the old subscription")
		publisher.publish(1, "end", "end")
		clean.expect("end")
	},

	"v5-retained": func(t *testing.T, v *vhost) {
		publisher := v.connect(t, "publisher")
		publisher.retain("lamps/1", "off")
		publisher.retain("lamps/1", "on")
		publisher.retain("lamps/2", "on")
		publisher.retain("lamps/2", "")
		equal(t, "RETAIN flag", v.connect(t, "exact").subscribe(1, "lamps/2", "lamps/1").expect("on").Retain, true)

		wildcard := v.connect(t, "wildcard").subscribe(1, "lamps/+")
		if differs(v, true, false) { // RabbitMQ sends no retained messages for a filter with wildcards.
			equal(t, "topic", wildcard.expect("on").Topic, "lamps/1")
		}
		publisher.retain("lamps/3", "live")
		equal(t, "RETAIN flag of a live message", wildcard.expect("live").Retain, false)
	},

	"v5-will": func(t *testing.T, v *vhost) {
		watcher := v.connect(t, "watcher").subscribe(1, "status/+")
		v.connect(t, "polite", withWill("status/polite", "unexpected")).disconnect()
		v.connect(t, "sudden", withWill("status/sudden", "offline")).crash()
		equal(t, "topic", watcher.expect("offline").Topic, "status/sudden")

		v.connect(t, "delayed", persistent, withWill("status/delayed", "late"), func(o *connectOptions) {
			o.WillProperties = &paho.WillProperties{WillDelayInterval: new(uint32(1))}
		}).crash()
		watcher.expect("late")
	},

	"v5-shared-subscription": func(t *testing.T, v *vhost) {
		first, second := v.connect(t, "first"), v.connect(t, "second")
		equal(t, "Shared Subscription Available", first.connack.Properties.SharedSubAvailable, differs(v, true, false))
		if v.rabbitMQ {
			return
		}
		first.subscribe(1, "$share/workers/jobs/+")
		second.subscribe(1, "$share/workers/jobs/+")
		otherGroup := v.connect(t, "auditor").subscribe(1, "$share/auditors/jobs/+")
		v.connect(t, "publisher").publish(1, "jobs/print", numbers(20)...)
		otherGroup.expect(numbers(20)...)

		var got []string
		poller.Until(t, "the members have 20 messages", func() bool { return len(first.inbox)+len(second.inbox) >= 20 })
		for _, member := range []*client{first, second} {
			for len(member.inbox) > 0 {
				got = append(got, string(member.receive().Payload))
			}
		}
		equal(t, "messages of both members", slices.Sorted(slices.Values(got)), numbers(20))
	},

	"v5-request-response": func(t *testing.T, v *vhost) {
		service := v.connect(t, "service").subscribe(1, "upper")
		caller := nodes.Must(rpc.NewHandler(bounded(t), v.connect(t, "caller").Client))(t)
		service.AddOnPublishReceived(func(r paho.PublishReceived) (bool, error) {
			_, err := service.Publish(t.Context(), &paho.Publish{Topic: r.Packet.Properties.ResponseTopic,
				Payload:    []byte(strings.ToUpper(string(r.Packet.Payload))),
				Properties: &paho.PublishProperties{CorrelationData: r.Packet.Properties.CorrelationData}})
			return true, err
		})
		response := nodes.Must(caller.Request(bounded(t), &paho.Publish{Topic: "upper", QoS: 1, Payload: []byte("hello")}))(t)
		equal(t, "response", string(response.Payload), "HELLO")
	},

	"v5-properties": func(t *testing.T, v *vhost) {
		sent := paho.PublishProperties{ContentType: "tëxt", ResponseTopic: "replies/a.b", CorrelationData: []byte{0, 0xFF},
			PayloadFormat: new(byte(1)), User: paho.UserProperties{{Key: "z", Value: "1"}, {Key: "a", Value: "2"},
				{Key: "z", Value: "3"}, {Key: strings.Repeat("k", 300), Value: ""}, {Key: "x-reply-to-topic", Value: "4"}}}
		subscribers := []*client{v.connect(t, "qos0").subscribe(0, "a"), v.connect(t, "qos1").subscribe(1, "a"),
			v.connect(t, "persistent", persistent).subscribe(1, "a")}
		v.connect(t, "publisher").send(&paho.Publish{Topic: "a", QoS: 1, Payload: []byte("body"), Properties: &sent})
		for _, subscriber := range subscribers {
			equal(t, "properties for "+subscriber.ClientID(), *subscriber.expect("body").Properties, sent)
		}
	},
}
