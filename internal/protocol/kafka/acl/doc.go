// Package acl is Kafka's access control lists over the users and rules of package gate.
//
// A binding, one entry of a list, is one rule in a document of its own, named after what
// it says: to make it twice is to make it once. Rules that came in by another way are
// obeyed, and not shown. Screen takes out of a request what its sender may not do, and
// puts into the answer what Kafka says of it, so that those who carry requests out know
// nothing of rights:
//
//	request ──▶ Screen ──▶ what is allowed ──▶ handler ──▶ answer ──▶ amended answer
//	               └──▶ refused whole
package acl
