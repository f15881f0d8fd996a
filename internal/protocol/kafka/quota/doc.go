// Package quota implements Kafka's client quotas for produce, fetch and request rates. As in Kafka, each node
// measures a rate over the last ten seconds for a user, a client ID or both. A client that exceeds its quota
// receives a throttle time, and its connection is not read until that time has passed.
//
// A [Book] holds a node's copy of the quotas, and the usage of its clients. The caller passes the time. Quotas are
// documents in the cluster metadata:
//
//	kafka/quota/ENTITY    {"v":1, "entity":[{type, name}], "values":{"producer_byte_rate":…}}
package quota
