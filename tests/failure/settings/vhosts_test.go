package settings

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/internal/protocol/rabbitmq/topology"
	"trine/tests/support/nodes"
)

// vhostRows all have another value, because an update keeps most of the settings that it omits.
var vhostRows = []row{
	{setting: "default_queue_type", value: "quorum", other: "classic", probe: quickly(declaresQuorumQueues)},
	{setting: "tracing", value: true, other: false, probe: quickly(tracesMessages)},
	{setting: "protected_from_deletion", value: true, other: false, probe: slowly(refusesDeletion)},
	{setting: "description", value: "billing", other: "", probe: quickly(showsValue)},
	{setting: "tags", value: []string{"billing"}, other: []string{}, probe: quickly(showsValue)},
}

func vhostTable() table {
	put := func(o *object, metadata values) { check(o.api("PUT", "vhosts/"+o.name, metadata, nil)) }
	vhosts := table{name: "vhost", rows: vhostRows, create: put, change: put}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[topology.HostDoc]()) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name != "removed" && name != "id" { // the broker sets these two
			vhosts.accepted = append(vhosts.accepted, name)
		}
	}
	return vhosts
}

// declaresQuorumQueues declares a queue without a type, and then again as a quorum queue.
func declaresQuorumQueues(o *object) bool {
	channel, queue := o.newChannel(o.name), unique()
	must(channel.QueueDeclare(queue, true, false, false, false, nil))
	_, err := channel.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
	if refusal, ok := errors.AsType[*amqp.Error](err); ok && refusal.Code == amqp.PreconditionFailed {
		return false
	}
	check(err)
	return true
}

func tracesMessages(o *object) bool {
	o.amqpChannel = o.newChannel(o.name)
	sink := must(o.channel().QueueDeclare("", false, false, true, false, nil)).Name
	check(o.channel().QueueBind(sink, "publish.#", "amq.rabbitmq.trace", false, nil))
	check(o.publish(o.channel(), "amq.direct", "unbound", "traced"))
	return o.arrives(time.Second, sink, "traced")
}

// refusesDeletion deletes an unprotected virtual host, so it must not run before the change.
func refusesDeletion(o *object) bool {
	err := o.api("DELETE", "vhosts/"+o.name, nil, nil)
	if err != nil && strings.Contains(err.Error(), "412 Precondition Failed") {
		return true
	}
	if !notFound(err) { // an earlier attempt may have deleted it
		check(err)
	}
	return false
}

// showsValue is for settings that are only displayed. It asks a node that did not receive the change.
func showsValue(o *object) bool {
	var shown values
	check(nodes.API(o.host(clientNode), "GET", "guest:guest", "vhosts/"+o.name, nil, &shown))
	return fmt.Sprint(shown[o.row.setting]) == fmt.Sprint(o.row.value)
}
