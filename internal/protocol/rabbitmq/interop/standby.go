package interop

import (
	"encoding/json"
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/protocol/rabbitmq/wire"
)

const (
	queuePrefix    = "amqp/q/"
	exchangePrefix = "amqp/x/"
	bindingPrefix  = "amqp/b/"
	vhostPrefix    = "amqp/v/"
	delayPrefix    = "amqp/d/"
	historyPrefix  = "amqp/h/"

	mqttSessionPrefix  = "amqp/mqtt/sessions/"
	mqttRetainedPrefix = "amqp/mqtt/retained/"
)

var standby = interop.Standby{
	Declaration: declaration,
	Streams: interop.Treatments{queuePrefix: interop.Data, delayPrefix: interop.Data, historyPrefix: interop.Data,
		mqttSessionPrefix: interop.State, mqttRetainedPrefix: interop.Data, "amqp/mqtt/nodes/": interop.Local},
	Documents: interop.Treatments{
		vhostPrefix:    interop.Data,
		exchangePrefix: interop.Data,
		bindingPrefix:  interop.Dependent,
		"amqp/l/":      interop.Data,  // limits of virtual hosts
		"amqp/p/":      interop.Data,  // policies
		"amqp/o/":      interop.Data,  // operator policies
		"amqp/r/":      interop.Data,  // runtime parameters
		"amqp/g/":      interop.Data,  // global parameters
		"amqp/n/":      interop.Local, // connection counts
		"amqp/sac/":    interop.Local, // single active consumer groups

		"amqp/mqtt/shared/": interop.Data, // shared subscriptions

		"amqp/mqtt/evictions/": interop.Local, // connections that must be closed
	},
	Convert:  convert,
	Requires: requires,
	Required: interop.Treatments{vhostPrefix: interop.Data, exchangePrefix: interop.Data, delayPrefix: interop.Data,
		historyPrefix: interop.Data},
}

// rebind implements Backup.Rebind.
func rebind(key string, value []byte, exchange func(key, name string, old core.Revision) core.Revision,
	stream func(old core.StreamID) core.StreamID) []byte {
	host, _, _ := strings.Cut(strings.TrimPrefix(key, bindingPrefix), "/")
	return interop.Edit(value, func(f interop.Fields) {
		set := func(field string, n int64) {
			if delete(f, field); n != 0 {
				f.Set(field, n)
			}
		}
		revise := func(field, name string) {
			set(field, int64(exchange(exchangePrefix+host+"/"+name, name, core.Revision(f.Number(field)))))
		}
		revise("source_revision", f.Text("source"))
		if id := f.Number("stream"); id != 0 {
			set("stream", int64(stream(core.StreamID(id))))
		} else {
			revise("dest_revision", f.Text("destination"))
		}
	})
}

// convert makes a binding refer to the local copies of its exchanges and queue.
func convert(key string, source []byte, t *interop.Target) (value []byte, resolved bool) {
	if !strings.HasPrefix(key, bindingPrefix) {
		return source, true
	}
	resolved, hashes := true, false
	value = rebind(key, source, func(key, _ string, old core.Revision) core.Revision {
		if old == 0 { // predeclared
			return 0
		}
		local, exists := t.Document(key)
		original, _ := t.Source(key)
		// A selection does not copy exchanges, so it cannot tell whether a binding has outlived its exchange.
		resolved = resolved && exists && (!t.Whole || original.Revision == old)
		hashes = hashes || routesByHash(local.Value)
		return local.Revision
	}, func(old core.StreamID) core.StreamID {
		if s := t.Copy(old); s != nil {
			return s.ID
		}
		resolved = false
		return 0
	})
	if hashes {
		value = interop.Edit(value, func(f interop.Fields) { keepOrder(f, key, t) })
	}
	return value, resolved
}

// routesByHash reports whether the routes of an exchange can depend on the order of its bindings.
func routesByHash(exchange []byte) bool {
	kind := interop.ParseFields(exchange).Text("type")
	return strings.HasSuffix(kind, "-hash") || kind == "x-delayed-message"
}

// keepOrder records when a binding was created, which its revision in this cluster does not tell.
func keepOrder(binding interop.Fields, key string, t *interop.Target) {
	const revisionBits = 40
	original, _ := t.Source(key)
	if local, exists := t.Document(key); exists && !t.Whole && interop.ParseFields(local.Value)["order"] == nil {
		delete(binding, "order") // it was created here, and keeps its place among the bindings that are not selected
	} else if binding["order"] == nil {
		binding.Set("order", t.Term<<revisionBits|int64(original.Revision))
	}
}

// requires returns the virtual host of a queue, or the source exchange of a binding with the streams that it may have.
func requires(name string) (documents, streams []string) {
	if rest, ok := strings.CutPrefix(name, queuePrefix); ok {
		if host, _, _ := strings.Cut(rest, "/"); hostNames.Replace(host) != "/" {
			return []string{vhostPrefix + host}, nil
		}
	}
	if rest, ok := strings.CutPrefix(name, bindingPrefix); ok {
		if parts := strings.SplitN(rest, "/", 3); len(parts) == 3 {
			exchange := parts[0] + "/" + hostNames.Replace(parts[1])
			return []string{exchangePrefix + exchange}, []string{delayPrefix + exchange, historyPrefix + exchange}
		}
	}
	return nil, nil
}

// declaration adds the type and the arguments of a queue to settings.
func declaration(labels []byte, settings map[string]any) {
	var queue struct { // a part of topology.Label
		Kind       string     `json:"kind"`
		AutoDelete bool       `json:"auto_delete"`
		Arguments  wire.Table `json:"arguments"`
	}
	if json.Unmarshal(labels, &queue) != nil {
		return
	}
	settings["type"], settings["arguments"] = queue.Kind, queue.Arguments.Any()
	if queue.AutoDelete {
		settings["auto_delete"] = true
	}
}
