package reconcile

import (
	"bytes"
	"fmt"
	"strconv"

	"trine/internal/core"
	"trine/internal/front/interop"
)

// The fields that this package adds to the JSON object in a stream's labels. See docs/internals/FORMAT.md.
const (
	configuredField = "configured" // the Mode that was last applied, followed by roleSuffix
	keptField       = "kept"       // keptAll, or the shorter retention that was not applied
	verifiedField   = "verified"   // see legacy.go
	chosenField     = "chosen"     // see choice.go
)

// restored is the value of configuredField until a restored stream is first compared.
const restored = "restored"

// keptAll is the value of keptField for a stream that keeps its settings because of Target.Unconfigured.
const keptAll = "all"

// Mode identifies a configured replication.
type Mode string

// ModeOf returns the Mode of a policy, and of the nodes that the configuration lists, if any.
func ModeOf(p core.Policy, nodes ...core.NodeID) Mode {
	b := make([]byte, 0, 32)
	for _, n := range [...]int{p.Copies, p.MinInSync, int(p.Commit), int(p.Election), int(p.Flush), p.MinZones} {
		b = strconv.AppendInt(b, int64(n), 10) // each has one digit
	}
	for _, n := range nodes {
		b = strconv.AppendInt(append(b, ','), int64(n), 10)
	}
	return Mode(b)
}

// Labels returns the labels for a new stream with this mode. own is nil, or a JSON object with at least one field.
func (m Mode) Labels(own []byte) []byte {
	fields := member(configuredField, string(m)) + "," + member(verifiedField, permanent)
	if len(own) == 0 {
		return []byte("{" + fields + "}")
	}
	return fmt.Appendf(nil, "%s,%s}", own[:len(own)-1], fields)
}

// Applied returns the labels for an alteration that gives s this mode. Without them, an alteration counts as an override.
// It returns nil if s was never compared in this cluster, because that comparison must still protect its retention.
func (m Mode) Applied(s *core.Stream) []byte {
	if _, origin := appliedMode(s); origin != configuredHere {
		return nil
	}
	return withField(withField(s.Labels, chosenField, ""), configuredField, string(m)+roleSuffix(s))
}

// origin says where a stream got its settings.
type origin int

const (
	configuredHere origin = iota
	earlierRelease        // it has no verified record, so an override looks like a change that was lost
	otherCluster          // it was restored or taken over
)

// record is what a stream's labels say about its history.
type record struct {
	applied Mode // the mode that was last configured, if known
	origin  origin
	altered bool // the replication was changed, possibly after the configuration
}

// recordOf returns the verified record of s.
func recordOf(c Cluster, s *core.Stream) record {
	applied, origin := appliedMode(s)
	own, altered := verify(c, s)
	if origin == configuredHere && !own {
		origin = earlierRelease
	}
	return record{applied, origin, altered}
}

// appliedMode decodes configuredField.
func appliedMode(s *core.Stream) (Mode, origin) {
	value := field(s.Labels, configuredField)
	end := bytes.IndexByte(value, '@')
	if end < 0 {
		end = len(value)
	}
	switch {
	case string(value) == restored || string(value[end:]) != roleSuffix(s):
		return "", otherCluster
	case len(value) == 0:
		return "", earlierRelease
	}
	return Mode(value[:end]), configuredHere
}

// roleSuffix tells this cluster's record from one that a link has copied before a takeover.
func roleSuffix(s *core.Stream) string {
	if s.Takeover == nil {
		return ""
	}
	return "@" + strconv.FormatInt(int64(s.Takeover.Revision), 10)
}

func member(name, value string) string { return `"` + name + `":"` + value + `"` }

// field returns a value that this package has set. It does not decode the labels, because it runs for every stream.
func field(labels []byte, name string) []byte {
	_, rest, _ := bytes.Cut(labels, []byte(`"`+name+`":"`))
	value, _, _ := bytes.Cut(rest, []byte(`"`))
	return value
}

// withField returns labels with a field set, or removed if value is empty.
func withField(labels []byte, name, value string) []byte {
	switch {
	case string(field(labels, name)) == value:
		return labels
	case len(labels) == 0:
		labels = []byte("{}")
	}
	return interop.Edit(labels, func(f interop.Fields) {
		delete(f, name)
		if value != "" {
			f.Set(name, value)
		}
	})
}
