package sim

import (
	"regexp"

	"trine/internal/core"
	"trine/internal/front/interop"
)

// Status groups streams by the rules of their protocols. To it, each simulated stream is a topic that a client created.
func init() {
	interop.Register(&interop.Idiom{Protocol: "sim", Product: "Simulator", Part: "partition", Streams: protocolPrefix,
		Names: regexp.MustCompile(`.`), Own: regexp.MustCompile(`^$`),
		Object: func(_ *core.Stream, name string) interop.Object { return interop.Object{Kind: "topic", Name: name} }})
}
