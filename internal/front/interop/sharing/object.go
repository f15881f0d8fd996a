package sharing

import (
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop"
)

// Object is what a stream is to those who use it.
type Object = interop.Object

// ObjectOf tells what a stream is to its users.
func ObjectOf(s *core.Stream) Object {
	for _, i := range interop.All() {
		rest, ok := strings.CutPrefix(s.Name, i.Streams)
		if !ok {
			continue
		}
		var o Object
		if i.Object != nil {
			o = i.Object(s, rest)
		} else {
			o = partOfTopic(i, rest)
		}
		o.Protocol = i.Protocol
		return o
	}
	return Object{Name: s.Name, Internal: true}
}

// partOfTopic reads TOPIC/PART.
func partOfTopic(i *interop.Idiom, name string) Object {
	part := ""
	if at := strings.LastIndexByte(name, '/'); at >= 0 {
		name, part = name[:at], name[at+1:]
	}
	return Object{Kind: "topic", Name: name, Part: part, Internal: i.Own.MatchString(name)}
}
