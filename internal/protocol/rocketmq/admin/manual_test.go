package admin

import (
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"trine/internal/protocol/rocketmq/groupconfig"
	"trine/internal/protocol/rocketmq/nameserver/route"
	"trine/internal/protocol/rocketmq/topology"
	"trine/tests/support/inventory"
)

// implemented lists the accepted settings that have an effect. Add a name only together with its implementation.
var implemented = strings.Fields(`fileReservedTime maxMessageSize messageDelayLevel timerMaxDelaySec transactionTimeOut
	transactionCheckInterval transactionCheckMax rejectTransactionMessage supportActingMaster deleteTopicWithBrokerRegistration
	topicName readQueueNums writeQueueNums perm topicSysFlag attributes message.type cleanup.policy reserve.time
	remote.storage.enable local.retention.ms local.retention.bytes
	lite.topic.expiration groupName consumeEnable consumeBroadcastEnable consumeMessageOrderly retryQueueNums retryMaxTimes
	groupRetryPolicy notifyConsumerIdsChangedEnable priority.factor lite.bind.topic lite.sub.model lite.sub.wildcard
	lite.sub.client.quota lite.sub.reset.offset.exclusive lite.sub.reset.offset.unsubscribe`)

func TestEverySettingIsImplementedOrDocumentedAsWithoutEffect(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/rocketmq/COMPATIBILITY.md")
	if err != nil {
		t.Fatal(err)
	}
	effective, rest, _ := strings.Cut(string(page), "## Settings without effect")
	ignored, constants, _ := strings.Cut(rest, "## Statistics with fixed values")
	names := slices.Concat(topology.SettingNames(), slices.Collect(maps.Keys(topology.TopicAttributes)), slices.Collect(maps.Keys(groupconfig.Attributes)))
	for _, line := range (route.Settings{}).Lines() {
		names = append(names, strings.Split(line, "=")[0])
	}
	for _, of := range []reflect.Type{reflect.TypeFor[groupconfig.Group](), reflect.TypeFor[settings]()} {
		for i := range of.NumField() {
			names = append(names, of.Field(i).Tag.Get("json"))
		}
	}
	for _, name := range names {
		section, title := ignored, "without effect"
		if slices.Contains(implemented, name) {
			section, title = effective, "implemented"
		}
		if !strings.Contains(section, "`"+name+"`") {
			t.Errorf("%s is not documented as %s", name, title)
		}
	}
	for name := range idle {
		if _, suffix, pooled := strings.Cut(name, "ThreadPool"); pooled {
			name = "*ThreadPool" + suffix
		}
		if !strings.Contains(constants, "`"+name+"`") {
			t.Errorf("the constant figure %s is not documented", name)
		}
	}
}

func TestEverySettingOfRocketMQIsImplementedOrListedAsUnsupported(t *testing.T) {
	_, topic, group := SettingNames() // tests/failure/settings checks the effect of each
	accepted := map[string][]string{"topic": append(topic, "topicName", "attributes"), "group": append(group, "groupName", "attributes")}
	inventory.Check(t, "testdata/settings.txt", func(entry string) bool {
		kind, name, _ := strings.Cut(entry, " ")
		return slices.Contains(accepted[kind], name) && slices.Contains(implemented, name)
	})
}
