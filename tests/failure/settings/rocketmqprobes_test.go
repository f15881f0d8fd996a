package settings

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/twmb/franz-go/pkg/kadm"

	"trine/internal/protocol/rocketmq/lite/dispatch"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
	"trine/tests/support/nodes"
)

// Probes for the settings of brokers and topics.
var (
	rejectsLargeMessages = rejectsMessage(wire.MessageIllegal, strings.Repeat("x", 6000), nil)
	rejectsLongDelays    = rejectsMessage(wire.MessageIllegal, "delayed", fields{wire.PropDelaySeconds: "3600"})
	rejectsTransactions  = rejectsMessage(wire.NoPermission, "half", fields{wire.PropTranMsg: "true", wire.PropProducerGroup: "absent"})
	requiresKeys         = rejectsMessage(wire.MessageIllegal, "without a key", nil)

	// replacesFailedMaster is for broker-1.
	replacesFailedMaster = probe{slow: true, phase: outage, observe: acceptsWrites,
		prepare: func(o *object) { o.await("the master on node 1", func() bool { return o.describe().Leader == 1 }) }}

	// reportsMissingSlave is for broker-3, whose slave is on node 1.
	reportsMissingSlave = probe{slow: true, phase: outage, observe: func(o *object) bool {
		return o.happens(3*time.Second, func() bool { return hasCode(wire.SlaveNotAvailable)(o.send("alone", nil)) })
	}}

	deliversFirstLevel = slowly(func(o *object) bool {
		body := unique()
		must(o.send(body, properties(fields{wire.PropDelay: "1"})))
		return o.happens(5*time.Second, func() bool { return o.topicContains(o.name, body) })
	})

	// The shortest retention is an hour, so this probe only asks for it. It shares the topic with Kafka for that,
	// because Kafka's API shows the rule of the stored log, whereas RocketMQ's repeats the setting.
	retainsForAnHour = slowly(func(o *object) bool {
		topic := must(o.admin().Metadata(o.ctx, o.name)).Topics[o.name]
		if topic.Err != nil {
			must(o.cluster.Try("", "stream", "share", "rocketmq/"+o.name, "--with", "kafka"))
		}
		described := must(o.admin().DescribeTopicConfigs(o.ctx, o.name))[0]
		check(described.Err)
		return slices.ContainsFunc(described.Configs, func(c kadm.Config) bool {
			return c.Key == "retention.ms" && c.MaybeValue() == fmt.Sprint(hourMs)
		})
	})

	rejectsPulls = quickly(func(o *object) bool {
		o.write("pulled")
		return hasCode(wire.NoPermission)(o.pull(o.name))
	})

	acceptsLiteMessages = quickly(func(o *object) bool {
		err := nodes.Lite{Host: o.host(clientNode), Topic: o.name}.Send("session", unique())
		if err != nil && strings.Contains(err.Error(), "MESSAGE_PROPERTY_CONFLICT_WITH_TYPE") {
			return false
		}
		check(err)
		return true
	})

	// The shortest expiration is 15 minutes, so this probe only asks for it, as mqadmin does.
	reportsLiteExpiration = quickly(func(o *object) bool {
		var info struct{ TTL int }
		check(json.Unmarshal(must(o.call(wire.ParentTopicInfo, nil, "")).Body, &info))
		return info.TTL == 15
	})
)

func rejectsMessage(code int, body string, with fields) probe {
	return quickly(func(o *object) bool { return hasCode(code)(o.send(body, properties(with))) })
}

// routeHas is for settings that clients apply themselves.
func routeHas(text string) probe {
	return quickly(func(o *object) bool { return strings.Contains(o.route(), text) })
}

// checksTransaction detects that a producer is soon asked about an open transaction a number of times.
func checksTransaction(times int32) probe {
	return slowly(func(o *object) bool {
		group := unique()
		checks := o.register(fmt.Sprintf(`{"clientID":%q,"producerDataSet":[{"groupName":%[1]q}]}`, group), wire.CheckTransaction)
		must(o.send("half", properties(fields{wire.PropTranMsg: "true", wire.PropProducerGroup: group, wire.PropUniqueKey: group})))
		return o.happens(6*time.Second, func() bool { return checks.Load() >= times })
	})
}

func (o *object) pull(topic string) (rocketclient.Response, error) {
	header := rocketclient.PullFields(o.name, topic, 0, 0, 0)
	header["maxMsgNums"] = "1000"
	return o.call(rocketclient.PullMessage, header, "")
}

func (o *object) topicContains(topic, body string) bool {
	response, err := o.pull(topic)
	if response.Code != wire.TopicNotExist && response.Code != rocketclient.PullNotFound {
		check(err)
	}
	return strings.Contains(string(response.Body), body)
}

// Probes for the settings of groups.
var (
	rejectsBroadcasting = quickly(func(o *object) bool {
		o.write("pulled")
		o.register(strings.Replace(o.newConsumer(), "CLUSTERING", "BROADCASTING", 1), wire.IdsChanged)
		return hasCode(wire.NoPermission)(o.call(rocketclient.PullMessage, fields{"queueOffset": "0", "subVersion": "1"}, ""))
	})

	ordersConsumers       = quickly(func(o *object) bool { return o.consumerSettings().GetSubscription().GetFifo() })
	backsOffExponentially = quickly(func(o *object) bool { return o.consumerSettings().GetBackoffPolicy().GetExponentialBackoff() != nil })

	deadLettersThirdRetry = quickly(func(o *object) bool {
		body := unique()
		must(o.send(body, fields{"topic": "%RETRY%" + o.name, "reconsumeTimes": "3"}))
		return o.topicContains("%DLQ%"+o.name, body)
	})

	notifiesMembers = quickly(func(o *object) bool {
		notifications := o.register(o.newConsumer(), wire.IdsChanged)
		o.register(o.newConsumer(), wire.IdsChanged)
		return o.happens(2*time.Second, func() bool { return notifications.Load() > 0 })
	})

	popsByPriority = quickly(func(o *object) bool {
		const levels, messages = 3, 9
		topic := o.sibling()
		putRocketTopic(topic, values{"message.type": "PRIORITY", "readQueueNums": levels, "writeQueueNums": levels})
		for i := range messages {
			must(topic.send(fmt.Sprint(i%levels), fields{"queueId": fmt.Sprint(i % levels)}))
		}
		var priorities []string
		for range messages {
			header := fields{"consumerGroup": o.name, "queueId": "-1", "maxMsgNums": "1", "invisibleTime": "3600000", "pollTime": "5000"}
			for _, message := range primitive.DecodeMessage(must(topic.call(wire.PopMessage, header, "")).Body) {
				priorities = append(priorities, string(message.Body))
			}
		}
		slices.Reverse(priorities)
		return slices.IsSorted(priorities)
	})

	acceptsLiteSubscribers = quickly(func(o *object) bool {
		return !hasCode(wire.InvalidParameter)(o.subscribe(unique(), unique(), dispatch.Last))
	})

	rejectsSecondSubscription = quickly(func(o *object) bool {
		client := unique()
		must(o.subscribe(client, unique(), dispatch.Last))
		return hasCode(wire.LiteQuotaExceeded)(o.subscribe(client, unique(), dispatch.Last))
	})

	keepsEarlierSubscriber = quickly(func(o *object) bool {
		earlier, name := unique(), o.newLiteTopic()
		must(o.subscribe(earlier, name, dispatch.Last))
		must(o.subscribe(unique(), name, dispatch.Last))
		return o.receivesLiteTopic(earlier, name)
	})

	deliversWithoutSubscription = quickly(func(o *object) bool { return o.receivesLiteTopic(unique(), o.newLiteTopic()) })
)

// rewindsForNextSubscriber detects that a subscriber receives a message that the previous one has skipped.
func rewindsForNextSubscriber(unsubscribe bool) probe {
	return quickly(func(o *object) bool {
		previous, next, name := unique(), unique(), o.newLiteTopic()
		must(o.subscribe(previous, name, dispatch.End))
		if unsubscribe {
			must(o.call(wire.SubscribeLite, fields{"clientId": previous, "action": fmt.Sprint(int(dispatch.Unsubscribe))}, name))
		}
		must(o.subscribe(next, name, dispatch.Last))
		return o.receivesLiteTopic(next, name)
	})
}

// newConsumer returns the heartbeat of a new member of the object's group.
func (o *object) newConsumer() string {
	return string(rocketclient.ConsumerHeartbeat(unique(), o.name, o.name))
}

// newLiteTopic returns the name of a new lite topic, which is also the body of its only message.
func (o *object) newLiteTopic() string {
	name := unique()
	must(o.send(name, properties(fields{wire.PropLiteTopic: name})))
	return name
}

func (o *object) subscribe(client, name string, start dispatch.Start) (rocketclient.Response, error) {
	header := fields{"clientId": client, "action": fmt.Sprint(int(dispatch.Subscribe)), "start": fmt.Sprint(int(start))}
	return o.call(wire.SubscribeLite, header, name)
}

func (o *object) receivesLiteTopic(client, name string) bool {
	return o.happens(2*time.Second, func() bool {
		response, err := o.call(wire.PopLite, fields{"clientId": client, "pollTime": "200"}, "")
		return !hasCode(wire.PollingTimeout)(response, err) && strings.Contains(string(response.Body), name)
	})
}
