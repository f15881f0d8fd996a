package settings

import (
	"errors"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/service/limits"
	"trine/tests/support/nodes"
)

func limitTables() []table {
	connections := row{setting: "max-connections", value: 1, probe: allowsOnlyOne(amqp.NotAllowed, openConnection)}
	return []table{
		limitTable("vhost-limits", operations.VHostLimits, connections,
			row{setting: "max-queues", value: 1, probe: allowsOnlyOne(amqp.PreconditionFailed, declareExclusiveQueue)},
			row{setting: "max-bytes", value: 1, probe: slowly(refusesMessages)},
			row{setting: "max-publish-rate", value: 1000, probe: slowly(delaysMessages)}),
		limitTable("user-limits", operations.UserLimits, connections,
			row{setting: "max-channels", value: 1, probe: allowsOnlyOne(amqp.NotAllowed, openChannel)}),
	}
}

// limitTable returns a table whose objects consist of a user and a virtual host with the same name.
func limitTable(resource string, accepted []string, rows ...row) table {
	change := func(o *object, limits values) {
		path, value := resource+"/"+o.name+"/"+o.row.setting, limits[o.row.setting]
		if value == nil {
			o.remove(path)
			return
		}
		check(o.api("PUT", path, values{"value": value}, nil))
	}
	return table{name: resource, accepted: accepted, rows: rows, change: change, create: func(o *object, limits values) {
		check(o.api("PUT", "vhosts/"+o.name, "{}", nil))
		check(o.api("PUT", "users/"+o.name, values{"password": o.name, "tags": ""}, nil))
		check(o.api("PUT", "permissions/"+o.name+"/"+o.name, nodes.AllPermissions, nil))
		change(o, limits)
	}}
}

// allowsOnlyOne detects that the first use of a resource succeeds, and the second fails with a reply code.
func allowsOnlyOne(code int, use func(*object) error) probe {
	return quickly(func(o *object) bool {
		check(use(o))
		err := use(o)
		if refusal, ok := errors.AsType[*amqp.Error](err); ok && refusal.Code == code {
			return true
		}
		check(err)
		return false
	})
}

func openConnection(o *object) error {
	_, err := o.dial(o.ctx, clientNode, o.name, o.name)
	return err
}

func openChannel(o *object) error {
	_, err := must(o.dial(o.ctx, clientNode, o.name, o.name)).Channel()
	return err
}

func declareExclusiveQueue(o *object) error {
	channel := must(must(o.dial(o.ctx, clientNode, o.name, o.name)).Channel())
	_, err := channel.QueueDeclare("", false, false, true, false, nil)
	return err
}

// refusesMessages detects that a virtual host soon rejects messages for a queue that has some.
func refusesMessages(o *object) bool {
	channel := o.newChannel(o.name)
	queue := must(channel.QueueDeclare("", false, false, true, false, nil)).Name
	return o.happens(4*time.Second, func() bool {
		err := o.publish(channel, "", queue, "body")
		if !errors.Is(err, errRejected) {
			check(err)
		}
		return err != nil
	})
}

// delaysMessages detects that a node soon reports that it slows the publishers of a virtual host.
func delaysMessages(o *object) bool {
	channel := o.newChannel(o.name)
	queue := must(channel.QueueDeclare("", false, false, true, false, nil)).Name
	return o.happens(4*time.Second, func() bool {
		check(o.publish(channel, "", queue, strings.Repeat("x", 1500)))
		var all limits.List
		check(o.api("GET", "trine/v1/limits", nil, &all))
		return slices.ContainsFunc(all.Items, func(l limits.Limit) bool { return l.Name == o.name && l.Used >= l.Max })
	})
}
