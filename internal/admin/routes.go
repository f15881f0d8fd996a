package admin

import (
	"trine/internal/admin/health"
	"trine/internal/service/httpjson"
)

// spec returns the Spec of a route with the default status and limits.
func spec(pattern string, access httpjson.Access, summary string) httpjson.Spec {
	return httpjson.Spec{Pattern: pattern, Access: access, Summary: summary}
}

// routeViews adds the routes that show each user the objects that it may access.
func (a *Admin) routeViews() {
	a.Route(
		httpjson.Read(spec("GET overview", httpjson.AnyTag, "Get a summary of the cluster"), a.overview),
		httpjson.Read(spec("GET objects", httpjson.AnyTag, "List queues and topics"), a.objects),
		httpjson.Read(spec("GET object", httpjson.AnyTag, "Describe a queue or topic"), a.object),
		httpjson.Read(spec("GET history", httpjson.AnyTag, "Get the history of rates, backlog and lag"), a.history),
		httpjson.Call(spec("POST messages/search", httpjson.AnyTag, "Search the committed messages of a queue or topic"), a.searchMessages),
		httpjson.Read(spec("GET groups", httpjson.AnyTag, "List consumer groups"), a.groups),
		httpjson.Read(spec("GET transactions", httpjson.AnyTag, "List open transactions, the oldest first"), a.transactions),
		httpjson.Read(spec("GET clients", httpjson.AnyTag, "List connections"), a.clients),
		httpjson.Read(spec("GET allowed", httpjson.AnyTag, "List the caller's own permissions for a resource"), a.allowed),
		httpjson.Read(spec("GET streams/risk", httpjson.AnyTag, "Predict the effect of a failure"), a.risk),
		httpjson.Change(spec("DELETE client", httpjson.AnyTag, "Close a connection, or all connections of a user"), a.planDisconnect),
	)
}

// routeCluster adds the routes for nodes and for the cluster's settings.
func (a *Admin) routeCluster() {
	a.Route(
		httpjson.Read(spec("GET health", httpjson.Monitoring, "Get the cluster's health, as trine status shows it"), a.health),
		httpjson.Read(spec("GET events", httpjson.Monitoring, "List recent events, the newest first"), a.recent),
		httpjson.Read(spec("GET nodes", httpjson.Monitoring, "List nodes"), a.nodes),
		httpjson.Read(spec("GET nodes/leaving", httpjson.Monitoring, "Get the progress of a drain"), a.leaving),
		httpjson.Change(spec("POST nodes/drain", httpjson.Administrator, "Drain a node, or cancel its drain"), a.planDrain),
		httpjson.Change(spec("POST nodes/remove", httpjson.Administrator, "Remove a node"), a.planRemoval),
		httpjson.Read(spec("GET listeners", httpjson.Monitoring, "List the listeners of all nodes except witnesses"), a.listeners),
		httpjson.Read(spec("GET oauth/keys", httpjson.Monitoring, "Describe this node's OAuth signing keys"), a.oauthKeys),
		httpjson.Read(spec("GET cluster", httpjson.Monitoring, "Get the cluster's version, failure timeout and repair delay"), a.cluster),
		httpjson.Change(spec("POST cluster/version", httpjson.Administrator, "Raise the cluster version"), a.planRaise),
		httpjson.Change(spec("PUT cluster/failure-timeout", httpjson.Administrator, "Set the failure timeout"), a.planFailureTimeout),
		httpjson.Change(spec("PUT cluster/repair-after", httpjson.Administrator, "Set the delay of automatic repair"), a.planRepairAfter),
		httpjson.Read(spec("GET cluster/replicas", httpjson.Monitoring, "Get the default number of replicas"), a.defaultReplicas),
		httpjson.Change(spec("PUT cluster/replicas", httpjson.Administrator, "Set the default number of replicas"), a.planDefaultReplicas),
	)
}

// routeReplication adds the routes for the replicas and the shares of queues and partitions.
func (a *Admin) routeReplication() {
	a.Route(
		httpjson.Stream[httpjson.None, []health.Stream](spec("GET streams", httpjson.Monitoring, "List queues and partitions with their replicas"), a.streams),
		httpjson.Change(spec("PATCH streams", httpjson.Administrator, "Change the replication of a queue or partition"), a.planAlter),
		httpjson.Change(spec("POST move", httpjson.Administrator, "Move the replicas of a queue or partition"), a.planMove),
		httpjson.Change(spec("POST elect", httpjson.Administrator, "Force a replica to become leader, which can lose data"), a.planElection),
		httpjson.Read(spec("GET shared", httpjson.Monitoring, "List shared topics"), a.shared),
		httpjson.Change(spec("POST shared", httpjson.Administrator, "Share a topic with other protocols"), a.planShare),
		httpjson.Change(spec("DELETE shared", httpjson.Administrator, "Stop sharing a topic"), a.planUnshare),
	)
}
