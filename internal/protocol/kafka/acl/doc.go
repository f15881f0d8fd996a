// Package acl implements Kafka's ACLs on top of the users and rules of package auth. [Create], [Describe] and
// [Delete] handle the ACL requests.
//
// Each ACL binding is one [auth.ACL], so creating it is idempotent, and `trine acl` and mqadmin see the same rules.
//
// [Asker.Screen] removes the unauthorized parts of a request, and later adds Kafka's error codes for them to the
// response. The request handlers therefore contain no authorization checks:
//
//	request ──▶ Screen ──▶ authorized part ──▶ handler ──▶ response ──▶ response with errors added
//	               └──▶ denied entirely
package acl
