// Package httpapi provides the HTTP endpoints through which the console and the command line describe, create,
// alter and delete Kafka topics. [Server] handles them, and [Topic] is the request body.
//
//	GET    /api/trine/v1/topics?name=clicks
//	POST   /api/trine/v1/topics              {"name":"clicks","partitions":4,"copies":3,"settings":{…}}
//	PATCH  /api/trine/v1/topics?name=clicks  {"partitions":8,"settings":{"retention.ms":"60000","cleanup.policy":null}}
//	DELETE /api/trine/v1/topics?name=clicks
package httpapi
