package migration

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"trine/internal/protocol/rabbitmq/schema"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/links"
)

// definitions returns the sections of the virtual host's definitions, including the users who may access it.
func (s *source) definitions(ctx context.Context) (map[string][]object, error) {
	var export struct{ Exchanges, Queues, Bindings, Policies, Parameters []object }
	var users, permissions, topicPermissions []object
	for _, request := range []struct {
		path   string
		result any
	}{
		{"definitions/" + s.vhost, &export},
		{"vhosts/" + s.vhost + "/permissions", &permissions},
		{"vhosts/" + s.vhost + "/topic-permissions", &topicPermissions}, // later, so that no restriction is missed
		{"users", &users},
	} {
		if err := s.get(ctx, request.path, request.result); err != nil {
			return nil, err
		}
	}
	permitted := map[string]bool{}
	for _, p := range permissions {
		permitted[text(p, "user")] = true
	}
	if len(users) == 0 { // at least the link's own user must be there, and an empty list would delete all imported ones
		return nil, errors.New("the source listed no users")
	}
	withAccess := slices.DeleteFunc(slices.Clone(users), func(u object) bool { return u == nil || !permitted[text(u, "name")] })
	return map[string][]object{"exchanges": export.Exchanges, "queues": export.Queues, "bindings": export.Bindings,
		"policies": export.Policies, "parameters": export.Parameters,
		"users": withAccess, "all_users": users, "permissions": permissions, "topic_permissions": topicPermissions}, nil
}

// importDefinitions imports what is new on the source, and returns warnings about the rest.
func (r *runner) importDefinitions(ctx context.Context, s *snapshot) ([]string, error) {
	lists, err := r.source.definitions(ctx)
	if err != nil {
		return nil, err
	}
	warnings := r.checkExchanges(lists)
	omitExcluded(lists, s)
	if r.view().state.Phase == links.PhaseComplete { // a retired broker must not grant access or change policies
		lists = map[string][]object{"exchanges": lists["exchanges"], "queues": lists["queues"], "bindings": lists["bindings"]}
	}
	merged, err := schema.Merge(ctx, r.Operations, r.config.VHost, lists, r.imported)
	if err != nil {
		return nil, err
	}
	if !maps.Equal(merged.Imported, r.imported) {
		if err := r.storeImported(ctx, merged.Imported); err != nil {
			return nil, err
		}
		r.imported = merged.Imported
	}
	return append(merged.Warnings, warnings...), nil
}

// omitExcluded removes the queues that are not selected or belong to a client, the internal exchanges of federation
// links, and their bindings. Without their consumers, such queues would only collect messages.
func omitExcluded(lists map[string][]object, s *snapshot) {
	kept := map[string]bool{}
	lists["queues"] = slices.DeleteFunc(lists["queues"], func(o object) bool {
		q := s.queues[text(o, "name")]
		if q == nil || q.excluded != "" && q.excluded != topology.Stream {
			return true
		}
		arguments := object{"x-queue-type": q.kind} // the default type can be different here
		given, _ := o["arguments"].(object)
		maps.Copy(arguments, given)
		o["arguments"], kept[text(o, "name")] = arguments, true
		return false
	})
	internal := map[string]bool{}
	lists["exchanges"] = slices.DeleteFunc(lists["exchanges"], func(o object) bool {
		internal[text(o, "name")] = field(o, "arguments", topology.PurposeArgument) != nil
		return internal[text(o, "name")]
	})
	lists["bindings"] = slices.DeleteFunc(lists["bindings"], func(o object) bool {
		if text(o, "destination_type") == "queue" {
			return !kept[text(o, "destination")]
		}
		return internal[text(o, "destination")]
	})
}

// checkExchanges warns about exchanges whose messages the link cannot fully account for.
func (r *runner) checkExchanges(lists map[string][]object) (warnings []string) {
	selected, unselected := map[string]bool{}, map[string]string{} // by exchange
	for _, b := range lists["bindings"] {
		switch queue := text(b, "destination"); {
		case text(b, "destination_type") != "queue":
		case r.selects(queue):
			selected[text(b, "source")] = true
		default:
			unselected[text(b, "source")] = queue
		}
	}
	for exchange := range selected {
		if queue, ok := unselected[exchange]; ok {
			warnings = append(warnings, fmt.Sprintf("exchange %q also routes to queue %q, which is not selected and "+
				"will receive nothing from publishers that have moved", exchange, queue))
		}
	}
	for _, x := range lists["exchanges"] {
		if text(x, "type") == "x-delayed-message" {
			warnings = append(warnings, fmt.Sprintf("exchange %q delays messages on the source; keep the link until "+
				"the longest delay has passed", text(x, "name")))
		}
	}
	slices.Sort(warnings)
	return warnings
}
