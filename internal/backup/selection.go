package backup

import (
	"trine/internal/core"
	"trine/internal/front/interop"
)

// The methods in this file let standby links select topics and queues exactly as backups do.

// SelectsStream reports whether a stream belongs to a selected topic or queue.
func (c *Choice) SelectsStream(name string) bool { return c.takes(owner(name)) }

// SelectsDocument reports whether a document describes a selected topic, or a binding of a selected queue.
func (c *Choice) SelectsDocument(key string) bool {
	t, is := described(key)
	return is && c.takes(t)
}

// SelectsTopic reports whether a topic is selected.
func (c *Choice) SelectsTopic(p interop.Protocol, name string) bool {
	return c.takes(thing{p, "topic", "", name})
}

// Owner returns the topic or queue that a stream belongs to, in words.
func Owner(stream string) string { return owner(stream).String() }

// DescribedStreams returns the streams of the topic or queue that a document describes.
func DescribedStreams(key string, list func(prefix string) []*core.Stream) (streams []*core.Stream) {
	if t, is := described(key); is {
		for _, s := range list(t.prefix()) {
			if owner(s.Name) == t {
				streams = append(streams, s)
			}
		}
	}
	return streams
}
