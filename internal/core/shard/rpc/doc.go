// Package rpc sends requests to other nodes, and matches their responses. Each shard has one [Client].
//
//	Call ──core.Request──▶ peer ──core.Response──▶ Receive ──▶ callback
//	  └──timeout, disconnection or silence──▶ callback with core.Unknown
//
// The callback of a request is called exactly once. [Client.CallLeader] adds retries for requests that only the leader of a
// stream can answer.
package rpc
