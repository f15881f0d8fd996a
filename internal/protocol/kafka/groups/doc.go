// Package groups runs Kafka's group coordinators, and handles the requests of group members and about groups.
//
// The topic __consumer_offsets stores the groups' members and committed offsets. The leader of each of its partitions
// coordinates the groups whose names hash to it. A coordinator is the state machine in package group. This package starts
// and stops it, checks what needs knowledge of topics, and relays the requests to it.
//
// # Invariants
//
// A request reaches a coordinator only on the node that leads its partition. Other nodes return NOT_COORDINATOR.
//
// A client never gets an offset that is beyond a truncation of its partition, or that belongs to an earlier topic with the
// same name. While a restore or a link has yet to set a group's offsets, the coordinator appears to be loading.
package groups
