// Package rpc sends requests to other nodes, and matches their responses. Each shard has one [Client].
//
//	Call ──core.Request──▶ peer ──core.Response──▶ Receive ──▶ callback
//	  └──Expire or Abort──▶ callback with core.Unknown
//
// The callback of a request is called exactly once. Call has no timeout, but the shard aborts the requests to a peer that
// disconnects or falls silent. [Client.CallLeader] adds retries for requests that only the leader of a stream can answer.
package rpc
