package federation

import (
	"maps"
	"slices"

	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/util/pcre"
)

// allUpstreams is the predefined set that contains every upstream of a virtual host.
const allUpstreams = "all"

// member is an upstream that a policy selects.
type member struct {
	name       string
	definition definition
	parameters []topology.Parameter // the upstream's, followed by the set's if there is one
	uriFrom    int                  // index of the parameter that supplies the URI
}

// selectUpstreams returns the upstreams that a policy's federation key selects. It omits names that are not defined.
func selectUpstreams(view *topology.View, vhost, key, value string) []member {
	if key == topology.UpstreamSetKey && value != allUpstreams {
		return setMembers(view, vhost, value)
	}
	selected := func(name string) bool { return key == topology.UpstreamSetKey || name == value }
	if key == topology.UpstreamPatternKey {
		pattern, err := pcre.CompileStored(value)
		if err != nil {
			return nil // the management API refuses such a policy
		}
		selected = pattern.MatchString
	}
	var members []member
	for _, p := range view.Parameters(vhost, UpstreamComponent) {
		if selected(p.Name) {
			def, _ := p.Decode().(definition)
			members = append(members, member{name: p.Name, definition: def, parameters: []topology.Parameter{p}})
		}
	}
	return members
}

func setMembers(view *topology.View, vhost, name string) []member {
	var members []member
	for _, set := range view.Parameters(vhost, SetComponent) {
		if set.Name != name {
			continue
		}
		entries, _ := set.Decode().([]any)
		for _, entry := range entries {
			upstreamName, overrides := splitMember(entry)
			for _, m := range selectUpstreams(view, vhost, topology.UpstreamKey, upstreamName) {
				if m.definition != nil {
					maps.Copy(m.definition, overrides)
				}
				if _, ok := overrides["uri"]; ok {
					m.uriFrom = len(m.parameters)
				}
				m.parameters = append(m.parameters, set)
				members = append(members, m)
			}
		}
	}
	return members
}

// setIsInvalid reports whether an upstream set exists and has an invalid value, which a definitions import can store.
func setIsInvalid(view *topology.View, vhost, name string) bool {
	return slices.ContainsFunc(view.Parameters(vhost, SetComponent), func(set topology.Parameter) bool {
		return set.Name == name && CheckUpstreamSet(name, set.Decode()) != nil
	})
}
