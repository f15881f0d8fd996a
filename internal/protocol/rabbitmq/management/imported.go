package management

import (
	"cmp"
	"fmt"
	"strings"

	"trine/internal/service/auth"
)

// sections returns the lists of a definitions file after checking all that does not depend on the cluster's state,
// so that most bad files change nothing. host is the virtual host to import into, or "" for the whole cluster.
func sections(o object, host string) (map[string][]object, error) {
	lists := map[string][]object{}
	for _, name := range Sections {
		list, err := listOf(o, name)
		if err != nil {
			return nil, err
		}
		lists[name] = list
	}
	if err := named(lists); err != nil {
		return nil, err
	}
	if host != "" {
		lists["users"], lists["vhosts"], lists["permissions"] = nil, nil, nil
		lists["topic_permissions"], lists["global_parameters"] = nil, nil
	}
	for _, name := range []string{"exchanges", "queues", "bindings"} {
		for _, e := range lists[name] {
			if host == "" && text(e, "vhost") == "" {
				return nil, bad(fmt.Sprintf("an entry of section %q has no vhost; to import the definitions of a single "+
					"virtual host, use /api/definitions/VHOST", name))
			}
			if err := checkFlags(name, e); err != nil {
				return nil, err
			}
		}
	}
	for _, p := range lists["policies"] {
		if err := checkImportedPolicy(hostOf(p, host), text(p, "name"), p, false); err != nil {
			return nil, err
		}
	}
	for _, p := range lists["parameters"] {
		if err := checkImportedParameter(hostOf(p, host), p); err != nil {
			return nil, err
		}
	}
	return lists, nil
}

// listOf returns one section of a definitions file.
func listOf(o object, name string) ([]object, error) {
	list, ok := o[name].([]any)
	if o[name] != nil && !ok {
		return nil, bad(fmt.Sprintf("section %q must be a list", name))
	}
	var all []object
	for i, e := range list {
		m, ok := e.(object)
		if !ok {
			return nil, bad(fmt.Sprintf("entry %d of section %q must be an object", i+1, name))
		}
		all = append(all, m)
	}
	return all, nil
}

// checkFlags rejects values such as "yes" or 1, which would be read as false.
func checkFlags(section string, o object) error {
	for _, key := range []string{"durable", "auto_delete", "internal"} {
		switch o[key] {
		case nil, true, false, "true", "false":
		default:
			return bad(fmt.Sprintf("%s: %q has invalid value %v for %q (use true or false)", section, text(o, "name"), o[key], key))
		}
	}
	return nil
}

func checkImportedPolicy(host, name string, o object, operator bool) error {
	if why := checkPolicy(o, operator); why != "" {
		return bad(fmt.Sprintf("<<%q>>", "Validation failed\n\n"+why+"\n ("+host+"/"+name+")"))
	}
	return nil
}

func checkImportedParameter(host string, p object) error {
	component, name := text(p, "component"), text(p, "name")
	switch component {
	case "policy", "operator_policy":
		value, _ := p["value"].(object)
		return checkImportedPolicy(host, name, value, component == "operator_policy")
	case limitsComponent:
		return checkHostLimits(p["value"])
	}
	if why := checkAddresses(component, name, p["value"]); why != "" {
		return bad("Validation failed\n\n" + why + " (" + host + "/" + component + "/" + name + ")")
	}
	return nil
}

// named refuses definitions in which something has no name: it could be neither changed nor
// deleted. Only the default exchange has none.
func named(lists map[string][]object) error {
	for _, kind := range []string{"users", "vhosts", "exchanges", "global_parameters", "policies", "parameters",
		"queues"} {
		for _, o := range lists[kind] {
			if name, ok := o["name"].(string); !ok || name == "" && kind != "exchanges" {
				return bad(fmt.Sprintf("an entry of section %q has no name; nothing was imported", kind))
			}
		}
	}
	return nil
}

// hashedBy gives the algorithm of password hashes that name none, by the release of RabbitMQ that
// exported them.
func hashedBy(o object) string {
	version := cmp.Or(text(o, "rabbitmq_version"), text(o, "rabbit_version"))
	if minor, ok := strings.CutPrefix(version, "3."); ok && len(minor) > 1 && minor[0] <= '5' && minor[1] == '.' {
		return auth.Algorithms[2]
	}
	return auth.Algorithms[0]
}
