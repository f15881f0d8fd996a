// Package kafka is the front end for Kafka's protocol, which Kafka's clients and tools use without changes. It only connects
// the components below. Package setup creates one [Front] per node. Start with apis.go, which lists the supported requests.
//
//	conn           connections: framing, the order of responses, throttling and the login
//	topics         which topics exist, and how they are created, changed and deleted
//	metadata       where clients find brokers, leaders and coordinators
//	produce        writing records
//	fetch          reading records
//	groups         consumer groups and their offsets
//	shares         share groups
//	transactions   producer IDs and transactions
//	admin          the other requests of admin clients
//	operator       groups and transactions for the HTTP API, backups and standby clusters
//
// Three of these pass requests to a package that holds the state and its rules, and that knows no connection:
//
//	groups         ──▶ group        the state machine of a group coordinator
//	transactions   ──▶ txn          the state machine of a transaction coordinator
//	shares         ──▶ sharegroup   the records that the members of share groups have acquired from this node
//
// All handlers use these packages:
//
//	env            the node's core, clock and log
//	acl            permission checks, and the response that fails a whole request (acl.Refuse)
//	errcode        Kafka's error codes
//	report         audit records
//	wire           low-level encoding, and the shapes that limit what a request can allocate
//
// A handler gets a conn.Request and the decoded message, which is one of franz-go's kmsg types. Produce, Fetch and the
// response to ShareFetch have their own codecs, so that records are not copied or parsed twice.
//
// # Storage
//
// Package topics describes the documents and streams of topics. The other documents in the cluster metadata are:
//
//	kafka/producers          the next block of producer IDs (package producers)
//	kafka/cluster            the cluster ID (package metadata)
//	kafka/group-settings/ID  the settings of a group (settings.GroupStore)
//	kafka/quota/ENTITY       client quotas (package quota)
package kafka
