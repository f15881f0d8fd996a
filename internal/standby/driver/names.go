package driver

import (
	"fmt"
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
)

// describeObject returns a name such as "kafka topic orders, partition 3".
func describeObject(o interop.Object) string {
	text := o.Kind + " " + o.Name
	switch o.Kind {
	case "":
		return "internal stream " + o.Name
	case "topic":
		text = string(o.Protocol) + " " + text
	}
	if o.VHost != "" && o.VHost != "/" {
		text += " in virtual host " + o.VHost
	}
	if strings.Contains(o.Part, "/") { // a RocketMQ broker and its queue
		text += ", queue " + o.Part
	} else if o.Part != "" {
		text += ", partition " + o.Part
	}
	return text
}

// describe returns the name under which users know a stream or a document.
func (d *Driver) describe(name string) string {
	s := d.o.Core.Streams().Lookup(name)
	if s == nil {
		if text, known := describeDocument(name); known {
			return text
		}
		s = &core.Stream{Definition: core.Definition{Name: name}}
	}
	return describeObject(sharing.ObjectOf(s))
}

// documentKinds describes the documents that users create. The operands of format are the parts of the key after
// prefix; the last one takes the remainder.
var documentKinds = []struct {
	prefix string
	parts  int
	format string
}{
	{"gate/user/", 1, "user %s"},
	{"gate/id/", 1, "ID of user %s"},
	{"gate/blocked/", 1, "block of user %s"},
	{"gate/rule/", 1, "access rule %s"},
	{"gate/permission/", 2, "permissions of user %s in virtual host %s"},
	{"gate/topic/", 3, "topic permissions of user %[1]s for exchange %[3]s in virtual host %[2]s"},
	{"amqp/v/", 1, "virtual host %s"},
	{"amqp/l/", 1, "limits of virtual host %s"},
	{"amqp/x/", 2, "exchange %[2]s in virtual host %[1]s"},
	{"amqp/b/", 5, "binding from exchange %[2]s to %[4]s with key %[5]q in virtual host %[1]s"},
	{"amqp/p/", 2, "policy %[2]s in virtual host %[1]s"},
	{"amqp/o/", 2, "operator policy %[2]s in virtual host %[1]s"},
	{"amqp/r/", 3, "%[2]s %[3]s in virtual host %[1]s"},
	{"amqp/g/", 1, "global parameter %s"},
	{"kafka/topic/", 1, "settings of kafka topic %s"},
	{"kafka/quota/", 1, "kafka quota %s"},
	{"kafka/broker/", 1, "kafka broker settings %s"},
	{"kafka/group-settings/", 1, "settings of kafka group %s"},
	{"rocket/topic/", 1, "settings of rocketmq topic %s"},
	{"rocket/sub/", 1, "settings of rocketmq group %s"},
	{"rocket/forbidden/", 2, "read restriction of rocketmq group %s for topic %s"},
	{"rocket/settings/", 1, "settings of rocketmq broker %s"},
	{"limits/topics/", 1, "limits of the topics %s*"},
	{"share/", 1, "shared topic %s"},
}

var keyUnescaper = strings.NewReplacer("%2F", "/", "%25", "%")

// describeDocument returns the name under which users know a document, and reports whether they do.
func describeDocument(key string) (string, bool) {
	for _, kind := range documentKinds {
		rest, found := strings.CutPrefix(key, kind.prefix)
		parts := strings.SplitN(rest, "/", kind.parts)
		if !found || len(parts) < kind.parts {
			continue
		}
		operands := make([]any, len(parts))
		for i, part := range parts {
			operands[i] = keyUnescaper.Replace(part)
		}
		return fmt.Sprintf(kind.format, operands...), true
	}
	return "internal setting " + key, false
}
