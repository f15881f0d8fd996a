// Package pace throttles the traffic of replicas that are catching up, so that it barely slows producers and
// consumers. Package shard sends all of a node's catch-up requests through one [Lane]:
//
//	request ─▶ wait for its turn and for window space ─▶ fetch and write ─▶ pause
//
// At most [Window] bytes are in flight, which bounds the data that a client's flush can wait behind. The more
// replicas are waiting, the smaller each request is. While clients are writing, the lane pauses after each request
// for as long as the request took, so it uses at most half of the disk's time. Otherwise it does not pause. An
// operator's rate [Limit] applies in addition.
//
// The package also decides which connection between two nodes carries a message; see [LaneOf] and [Route].
package pace
