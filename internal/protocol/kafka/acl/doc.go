// Package acl implements Kafka's ACLs on top of the users and rules of package auth. [Create], [Describe] and
// [Delete] handle the ACL requests.
//
// Each ACL binding is one [auth.ACL], so creating it is idempotent, and `trine acl` and mqadmin see the same rules.
//
// Each type of request has a [Check], which the table in package kafka names. It removes the unauthorized parts of a
// request, and later adds Kafka's error codes for them to the response. Most handlers therefore check no permissions:
//
//	request ──▶ Check  ──▶ authorized part ──▶ handler ──▶ response ──▶ response with errors added
//	               └──▶ denied entirely
package acl
