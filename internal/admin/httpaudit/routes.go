package httpaudit

import (
	"net/http"
	"net/url"
	"strings"
)

// route describes how the requests of one HTTP route are recorded.
//
// The path's placeholders and the fields describe the request. Those called name and vhost identify the object, and the
// others become details. Never list a field that can contain a secret. If the handler reports its audit.Effects, these
// replace the description of a successful request.
type route struct {
	pattern   string // the method and the path
	operation string // KIND.VERB, or empty for a route that makes no administrative change
	// fields are separated by spaces. Each is a field of the JSON body, or a query parameter if it begins with "?".
	// FIELD=NAME records it under another name. Of a JSON object, only the keys are recorded, except as in addFields.
	fields string
}

const (
	rabbit = " /api/"
	trine  = " /api/trine/v1/"

	topicFields   = "partitions copies queues read_queues write_queues message_type permission brokers settings"
	replicaFields = "mode copies replicas min_in_sync min_zones flush promote"
	backupFields  = "?topic ?queue ?vhost"
	restoreFields = "?topic ?queue ?vhost ?as ?force"
	policyFields  = "pattern priority apply-to definition"
)

var routes = []route{
	{"PUT" + rabbit + "queues/{vhost}/{name}", "queue.create", "durable auto_delete arguments"},
	{"DELETE" + rabbit + "queues/{vhost}/{name}", "queue.delete", ""},
	{"DELETE" + rabbit + "queues/{vhost}/{name}/contents", "queue.purge", ""},
	{"POST" + rabbit + "queues/{vhost}/{name}/actions", "queue.action", "action"},
	{"POST" + rabbit + "queues/quorum/{vhost}/{name}/replicas/{action=add}", "replicas.alter", "node"},
	{"DELETE" + rabbit + "queues/quorum/{vhost}/{name}/replicas/{action=delete}", "replicas.alter", "node"},
	{"POST" + rabbit + "queues/quorum/replicas/on/{node}/{action=grow}", "replicas.alter", "vhost_pattern queue_pattern strategy"},
	{"DELETE" + rabbit + "queues/quorum/replicas/on/{node}/{action=shrink}", "replicas.alter", ""},
	{"POST" + rabbit + "rebalance/queues", "cluster.rebalance", ""},
	{"PUT" + rabbit + "exchanges/{vhost}/{name}", "exchange.create", "type durable auto_delete internal arguments"},
	{"DELETE" + rabbit + "exchanges/{vhost}/{name}", "exchange.delete", ""},
	{"POST" + rabbit + "bindings/{vhost}/e/{name}/{destination_type}/{destination}", "binding.create", "routing_key arguments"},
	{"DELETE" + rabbit + "bindings/{vhost}/e/{name}/{destination_type}/{destination}/{properties_key}", "binding.delete", ""},
	{"PUT" + rabbit + "stream/super-streams/{vhost}/{name}", "super-stream.create", "partitions binding-keys"},
	{"DELETE" + rabbit + "connections/{name}", "connection.close", ""},
	{"DELETE" + rabbit + "connections/username/{name}", "user.close-connections", ""},
	{"DELETE" + rabbit + "stream/connections/{vhost}/{name}", "connection.close", ""},
	{"PUT" + rabbit + "users/{name}", "user.set", "tags"},
	{"DELETE" + rabbit + "users/{name}", "user.delete", ""},
	{"POST" + rabbit + "users/bulk-delete", "user.bulk-delete", "users"},
	{"PUT" + rabbit + "permissions/{vhost}/{name}", "permission.set", "configure write read"},
	{"DELETE" + rabbit + "permissions/{vhost}/{name}", "permission.delete", ""},
	{"PUT" + rabbit + "topic-permissions/{vhost}/{name}", "topic-permission.set", "exchange write read"},
	{"DELETE" + rabbit + "topic-permissions/{vhost}/{name}", "topic-permission.delete", ""},
	{"DELETE" + rabbit + "topic-permissions/{vhost}/{name}/{exchange}", "topic-permission.delete", ""},
	{"PUT" + rabbit + "vhosts/{name}", "vhost.set", "tags default_queue_type tracing"},
	{"DELETE" + rabbit + "vhosts/{name}", "vhost.delete", ""},
	{"POST" + rabbit + "vhosts/{name}/start/{node}", "vhost.start", ""},
	{"POST" + rabbit + "vhosts/{name}/deletion/protection", "vhost.set", ""},
	{"DELETE" + rabbit + "vhosts/{name}/deletion/protection", "vhost.set", ""},
	{"PUT" + rabbit + "vhost-limits/{vhost}/{name}", "vhost-limit.set", "value"},
	{"DELETE" + rabbit + "vhost-limits/{vhost}/{name}", "vhost-limit.delete", ""},
	{"PUT" + rabbit + "user-limits/{name}/{limit}", "user-limit.set", "value"},
	{"DELETE" + rabbit + "user-limits/{name}/{limit}", "user-limit.delete", ""},
	{"PUT" + rabbit + "policies/{vhost}/{name}", "policy.set", policyFields},
	{"DELETE" + rabbit + "policies/{vhost}/{name}", "policy.delete", ""},
	{"PUT" + rabbit + "operator-policies/{vhost}/{name}", "operator-policy.set", policyFields},
	{"DELETE" + rabbit + "operator-policies/{vhost}/{name}", "operator-policy.delete", ""},
	{"PUT" + rabbit + "parameters/{component}/{vhost}/{name}", "parameter.set", "value=parameter"},
	{"DELETE" + rabbit + "parameters/{component}/{vhost}/{name}", "parameter.delete", ""},
	{"POST" + rabbit + "parameters/{component}/{vhost}/{name}/start", "parameter.start", ""},
	{"PUT" + rabbit + "global-parameters/{name}", "global-parameter.set", ""},
	{"DELETE" + rabbit + "global-parameters/{name}", "global-parameter.delete", ""},
	{"DELETE" + rabbit + "shovels/vhost/{vhost}/{name}", "parameter.delete", ""},
	{"DELETE" + rabbit + "shovels/vhost/{vhost}/{name}/restart", "shovel.restart", ""},
	{"DELETE" + rabbit + "federation-links/vhost/{vhost}/{name}/{node}/restart", "federation-link.restart", ""},
	{"POST" + rabbit + "definitions", "definitions.import", ""},
	{"POST" + rabbit + "definitions/{vhost}", "definitions.import", ""},
	{"PUT" + rabbit + "cluster-name", "cluster.rename", "name"},
	{"PUT" + rabbit + "feature-flags/{name}/enable", "feature-flag.enable", ""},

	{"POST" + trine + "topics", "topic.create", "name " + topicFields},
	{"PATCH" + trine + "topics", "topic.alter", "?name " + topicFields},
	{"DELETE" + trine + "topics", "topic.delete", "?name"},
	{"POST" + trine + "{protocol=rocketmq}/topics", "topic.create", "name " + topicFields},
	{"PATCH" + trine + "{protocol=rocketmq}/topics", "topic.alter", "?name " + topicFields},
	{"DELETE" + trine + "{protocol=rocketmq}/topics", "topic.delete", "?name"},
	{"POST" + trine + "{protocol=rocketmq}/groups", "group.create", "name settings"},
	{"PATCH" + trine + "{protocol=rocketmq}/groups", "group.alter", "?name settings"},
	{"PATCH" + trine + "{protocol=rocketmq}/brokers", "broker.alter", "?name settings " + replicaFields},
	{"DELETE" + trine + "mqtt/session", "mqtt-session.delete", "?vhost ?client_id=name"},
	{"DELETE" + trine + "mqtt/retained/message", "retained-message.delete", "?vhost ?topic=name"},
	{"POST" + trine + "purge", "queue.purge", "protocol vhost name"},
	{"POST" + trine + "requeue", "queue.requeue", "vhost name"},
	{"POST" + trine + "move-messages", "queue.move-messages", "vhost from.name=name to.name=to to_origin"},
	{"DELETE" + trine + "group", "group.delete", "?protocol ?name"},
	{"POST" + trine + "group/offsets", "group.reset-offsets", "protocol name topic to time offset partitions dry_run"},
	{"DELETE" + trine + "transaction", "transaction.abort", "?protocol ?id=name"},
	{"DELETE" + trine + "client", "connection.close", "?id=name ?node ?user"},
	{"PUT" + trine + "password", "user.set", ""},
	{"PUT" + trine + "blocked-users/{name}", "user.block", ""},
	{"DELETE" + trine + "blocked-users/{name}", "user.unblock", ""},
	{"PATCH" + trine + "limits", "quota.alter", "?topics=name limits"},
	{"PATCH" + trine + "kafka/quotas", "quota.alter", "?user=name limits"},
	{"POST" + trine + "acls", "acl.create", "effect user=name host topic group transactional_id cluster literal operation producer consumer"},
	{"DELETE" + trine + "acls", "acl.delete",
		"?id ?effect ?user=name ?host ?resource_type ?topic ?group ?transactional_id ?cluster ?literal ?operation ?producer ?consumer"},
	{"POST" + trine + "shared", "topic.share", "?name with"},
	{"DELETE" + trine + "shared", "topic.unshare", "?name ?with"},
	{"PATCH" + trine + "streams", "replicas.alter", "?name " + replicaFields},
	{"POST" + trine + "move", "replicas.move", "?name nodes"},
	{"POST" + trine + "elect", "replicas.elect", "?name node force dry_run"},
	{"POST" + trine + "nodes/drain", "node.drain", "node=name back fewer_copies"},
	{"POST" + trine + "nodes/remove", "node.remove", "node=name force"},
	{"POST" + trine + "cluster/version", "cluster.raise", "version without"},
	{"PUT" + trine + "cluster/failure-timeout", "cluster.set-failure-timeout", "timeout_ms"},
	{"PUT" + trine + "cluster/repair-after", "cluster.set-repair-after", "after_ms"},
	{"PUT" + trine + "cluster/replicas", "cluster.set-replicas", "replicas"},
	{"POST" + trine + "drills", "drill.start", "protocol vhost name fault"},
	{"DELETE" + trine + "drills/{name}", "drill.stop", ""},
	{"POST" + trine + "links", "link.create", "name kind from=uris"},
	{"PUT" + trine + "links/{name}", "link.alter", "from=uris"},
	{"DELETE" + trine + "links/{name}", "link.delete", "?force"},
	{"POST" + trine + "links/{name}/{command}", "link.command", "dry_run force consent"},
	{"POST" + trine + "standby/register", "standby.register", ""},
	{"DELETE" + trine + "standby/lost/messages/{name}", "lost-messages.delete", ""},
	{"DELETE" + trine + "standby/lost/changes/{name}", "lost-changes.delete", ""},
	{"POST" + trine + "backup", "backup.restore", restoreFields},
	{"POST" + trine + "backup/upload", "backup.restore", restoreFields},

	// Downloads that contain messages, password hashes or the audit log.
	{"POST" + trine + "definitions", "definitions.import", "?prune"},
	{"GET" + trine + "definitions", "definitions.export", ""},
	{"GET" + rabbit + "definitions", "definitions.export", ""},
	{"GET" + rabbit + "definitions/{vhost}", "definitions.export", ""},
	{"GET" + trine + "backup", "backup.download", backupFields},
	{"GET" + trine + "backup/download", "backup.download", backupFields},
	{"GET" + trine + "standby/lost/messages/{name}", "lost-messages.export", ""},
	{"GET" + trine + "audit/export", "audit.export", "?since ?until ?user ?protocol ?operation ?outcome ?all"}, // ?text could be a leaked password

	// Publishing and consuming, which no protocol records.
	{pattern: "POST" + rabbit + "exchanges/{vhost}/{name}/publish"},
	{pattern: "POST" + rabbit + "queues/{vhost}/{name}/get"},
	{pattern: "POST" + trine + "messages"},
	{pattern: "POST" + trine + "bulk/produce"},
	{pattern: "POST" + trine + "bulk/fetch"},
	{pattern: "POST" + trine + "bulk/subscribe"},
	{pattern: "POST" + trine + "bulk/seek"},
	{pattern: "POST" + trine + "bulk/commit"},

	// Queries with a body.
	{pattern: "POST" + trine + "messages/search"},
	{pattern: "POST" + trine + "acls/check-login"},
	{pattern: "POST" + trine + "backup/inspect"},
	{pattern: "POST" + trine + "standby/identify"},

	// The end of a backup, whose download has the record.
	{pattern: "PUT" + trine + "backup/last"},

	// Logins, which are recorded according to auth.Notes.
	{pattern: "POST" + rabbit + "login"},
	{pattern: "DELETE" + rabbit + "login"},
	{pattern: "POST" + rabbit + "login/sso"},
	{pattern: "POST" + rabbit + "login/renew"},
	{pattern: "POST /login"},

	// Requests of other nodes and of a linked cluster. The node that the operator called has the record.
	{pattern: "POST" + trine + "audit/files"},
	{pattern: "POST" + trine + "audit/files/export"},
	{pattern: "POST" + trine + "client/end"},
	{pattern: "POST" + trine + "elect/copy"},
	{pattern: "POST" + trine + "group/change"},
	{pattern: "POST" + trine + "transaction/abort"},
	{pattern: "DELETE" + trine + "drills/here"},
	{pattern: "POST" + trine + "node/links"},
	{pattern: "POST" + trine + "backup/keep"},
	{pattern: "POST" + trine + "rocketmq/check"},
	{pattern: "POST" + rabbit + "trine/close"},
	{pattern: "POST" + trine + "standby/peer/state"},
	{pattern: "POST" + trine + "standby/peer/control"},
	{pattern: "POST" + trine + "standby/peer/fetch"},
	{pattern: "POST" + trine + "standby/peer/referral"},
}

// UnknownOperation is recorded for a request that may change something and matches no route.
const UnknownOperation = "http.request"

// Operation returns what a request is recorded as, or "" if it is not recorded.
func Operation(method, escapedPath string) string {
	r, _ := findRoute(method, escapedPath)
	return r.operation
}

// findRoute returns the matching route with the fewest placeholders, and their values.
func findRoute(method, escapedPath string) (found route, values map[string]string) {
	parts := strings.Split(method+" /"+strings.Trim(escapedPath, "/"), "/")
	for i, part := range parts {
		if unescaped, err := url.PathUnescape(part); err == nil {
			parts[i] = unescaped
		}
	}
	for _, r := range routes {
		if v := r.match(parts); v != nil && (values == nil || len(v) < len(values)) {
			found, values = r, v
		}
	}
	if values == nil && method != http.MethodGet {
		return route{operation: UnknownOperation}, map[string]string{"method": method, "path": escapedPath}
	}
	return found, values
}

// match returns the values of the placeholders, or nil if the route does not match. {NAME=VALUE} matches only VALUE.
func (r route) match(parts []string) map[string]string {
	if !strings.HasPrefix(r.pattern, parts[0]) || strings.Count(r.pattern, "/") != len(parts)-1 {
		return nil
	}
	values := map[string]string{}
	for i, want := range strings.Split(r.pattern, "/") {
		if placeholder, ok := strings.CutPrefix(want, "{"); ok {
			name, value, fixed := strings.Cut(strings.TrimSuffix(placeholder, "}"), "=")
			if fixed && value != parts[i] {
				return nil
			}
			values[name] = parts[i]
		} else if want != parts[i] {
			return nil
		}
	}
	return values
}
