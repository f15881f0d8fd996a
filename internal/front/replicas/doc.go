// Package replicas stores the cluster's default number of replicas, which --replicas and trine cluster replicas set.
// Without either, the nodes store [Recommended] as soon as there are two of them. A single node keeps the unreplicated
// modes, which are faster and as safe there.
//
// The setting is one document in the cluster metadata (setting.go). It changes no stream by itself. Each protocol
// watches [Key] and includes the setting in the targets of its reconciler, so existing streams are converted in the same
// way as after a change of a policy. A protocol must watch the key before it watches its streams. Otherwise, it would
// first compare them with targets that have one replica.
//
// Each protocol also adds a [Subject] to the node's [Registry], from which the HTTP API and the status learn which
// streams the setting applies to (registry.go).
package replicas
