package interop

import (
	"regexp"
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop"
)

// Name identifies the protocol in commands, metrics and stored metadata.
const Name interop.Protocol = "amqp"

// AMQP shares objects of the virtual host / alone.
var AMQP = interop.Idiom{
	Protocol: Name,
	Product:  "RabbitMQ",
	Part:     "partition",
	Shared:   "a stream, or a super stream if there are several partitions",
	Names:    regexp.MustCompile(`^[^\x00-\x1f]{1,240}$`),
	Allowed:  "up to 240 bytes",
	Own:      regexp.MustCompile(`^amq\.`),
	Streams:  "amqp/",
	Logs:     "amqp/q/%2F/",
	Single:   true,
	Topics:   "amqp/x/%2F/",
	Object:   object,
	Place:    place,
	Backup: interop.Backup{Local: []string{"amqp/n/"}, Settled: []string{mqttSessionPrefix},
		Content: []string{mqttRetainedPrefix}, Describes: bound, Rebind: rebind},
	Standby: standby,
	Header:  LetterHeader,
	Plain:   plain,

	ConsumerState: []string{mqttSessionPrefix},

	AlwaysReplicated: []string{mqttSessionPrefix, mqttRetainedPrefix},

	VHosts:       true,
	Asynchronous: true,
	Modes: []interop.Mode{
		{Mode: "single", Title: "Not replicated", Help: "One replica on one node."},
		{Mode: "mirror", Title: "Mirrored", Help: "Every in-sync replica stores each message, and any in-sync replica can become the leader."},
		{Mode: "majority", Title: "Majority", Help: "A majority of the replicas stores each message before it is confirmed, as in a quorum queue."},
	},
}

// MQTTRelayPrefix starts the name of the queue through which a node receives QoS 0 messages for its MQTT clients.
const MQTTRelayPrefix = "amq.mqtt.relay."

func object(s *core.Stream, rest string) interop.Object {
	group, path, _ := strings.Cut(rest, "/")
	host, name, _ := strings.Cut(path, "/")
	if group == "mqtt" {
		return interop.Object{Name: s.Name, Internal: true}
	}
	o := interop.Object{VHost: "/", Name: name}
	if host != "%2F" { // status calls this for every queue, and Replace allocates
		o.VHost = hostNames.Replace(host)
	}
	switch {
	case group != "q":
		o.Kind = "exchange" // what it delays, or has last seen
	case s.Queue != nil:
		o.Kind, o.Internal = "queue", strings.HasPrefix(name, MQTTRelayPrefix)
	default:
		o.Kind = "stream"
	}
	return o
}

func place(o interop.Object) string {
	if o.Kind == "exchange" {
		return ""
	}
	return "amqp/q/" + escape.Replace(o.VHost) + "/" + o.Name
}

// bound returns the queue of a binding: its document is at HOST/SOURCE/q/QUEUE/KEY.
func bound(key string) (o interop.Object, ok bool) {
	rest, ok := strings.CutPrefix(key, "amqp/b/")
	p := strings.Split(rest, "/")
	if !ok || len(p) < 4 || p[2] != "q" {
		return o, false
	}
	return interop.Object{Kind: "queue", VHost: hostNames.Replace(p[0]), Name: hostNames.Replace(p[3])}, true
}

var escape = strings.NewReplacer("%", "%25", "/", "%2F")

// hostNames takes back what stands for other signs in the name of a virtual host.
var hostNames = strings.NewReplacer("%2F", "/", "%25", "%")
