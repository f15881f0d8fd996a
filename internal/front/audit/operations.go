package audit

import (
	"slices"
	"strings"
)

// operations has a kind of object and its verbs in each element. It includes the names that earlier releases recorded.
var operations = []string{
	"acl create delete",
	"audit export",
	"backup download restore",
	"binding create delete",
	"broker alter disable-writes enable-writes register unregister",
	"cluster raise rebalance rename set-failure-timeout set-repair-after set-replicas",
	"config alter",
	"connection close",
	"console login",
	"definitions export import",
	"drill start stop",
	"exchange create delete",
	"feature alter",
	"feature-flag enable",
	"federation-link restart",
	"global-parameter delete set",
	"group alter create delete delete-offsets reset-offsets",
	"http request",
	"kv delete set",
	"link alter command create delete",
	"lost-changes delete",
	"lost-messages delete export",
	"mqtt-session delete",
	"nameserver alter",
	"node drain remove undrain",
	"operator-policy delete set",
	"parameter delete set start",
	"permission delete set",
	"policy delete set",
	"queue action create delete move-messages purge requeue",
	"quota alter",
	"replicas alter elect move",
	"retained-message delete",
	"route delete set",
	"shovel delete restart",
	"standby register",
	"super-stream create",
	"topic alter alter-log-dir create delete delete-records elect-leaders purge reassign set share unshare",
	"topic-permission delete set",
	"transaction abort commit resume-check",
	"user block bulk-delete close-connections delete delete-credential set unblock",
	"user-limit delete set",
	"vhost delete open set start",
	"vhost-limit delete set",
	Login,
}

// Operations returns all values of Record.Operation and their kinds of objects, sorted. They are for warning about a filter
// that cannot match.
func Operations() (names []string) {
	for _, line := range operations {
		words := strings.Fields(line)
		names = append(names, words[0])
		for _, verb := range words[1:] {
			names = append(names, words[0]+"."+verb)
		}
	}
	slices.Sort(names)
	return names
}
