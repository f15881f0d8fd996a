package health

import (
	"cmp"
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
)

// ShortName returns the name of a queue or partition for lists and tables, such as orders/0 or carts (vhost shop).
func ShortName(o sharing.Object) string {
	name := o.Name
	if o.Part != "" {
		name += "/" + o.Part
	}
	return WithVHost(name, o.VHost)
}

// WithVHost appends a virtual host to a text, unless it is the default one.
func WithVHost(text, vhost string) string {
	if vhost == "" || vhost == "/" {
		return text
	}
	return text + " (vhost " + vhost + ")"
}

// objectLabel returns the name of an object for sentences, such as queue "jobs" or topic "orders" partition 0.
func objectLabel(o sharing.Object) string {
	label := fmt.Sprintf("%s %q", cmp.Or(o.Kind, "internal stream"), o.Name)
	if o.Part != "" {
		label += " " + interop.Find(o.Protocol).Part + " " + o.Part
	}
	if o.VHost != "" && o.VHost != "/" {
		label += fmt.Sprintf(" in vhost %q", o.VHost)
	}
	return label
}

// Label returns the name of a queue or partition for sentences, such as topic "orders" partition 0.
func Label(st *core.Stream) string { return streamLabel(st) }

func streamLabel(st *core.Stream) string { return objectLabel(sharing.ObjectOf(st)) }

// findLabel returns the label of the stream with a full name. The stream may be missing from the list.
func findLabel(streams []*core.Stream, name string) string {
	i := slices.IndexFunc(streams, func(st *core.Stream) bool { return st.Name == name })
	if i < 0 {
		return streamLabel(placeholder(name))
	}
	return streamLabel(streams[i])
}

// placeholder stands for a stream of which only the name is known. It treats a RabbitMQ stream as a queue.
func placeholder(name string) *core.Stream {
	return &core.Stream{Definition: core.Definition{Name: name, Queue: &core.QueueSettings{}}}
}
