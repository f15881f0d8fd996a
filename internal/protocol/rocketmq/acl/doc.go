// Package acl authenticates and authorizes RocketMQ requests with the users and rules of package auth, and handles
// the administrative requests that change them. The front end has one [Server] per node, and one [Guard] per
// connection.
//
// Each request is signed separately, with the password as the key:
//
//	AccessKey   the username
//	Signature   base64(HMAC-SHA1(password, the values of all other fields sorted by name, then the body))
//
// The required permissions (package request) follow ACL 2.0 of RocketMQ 5.3, and map to those of package auth:
//
//	Pub    Sub   Create  Update  Delete  Get       List               on Topic  Group  Cluster
//	write  read  create  alter   delete  describe  describe configs   on queue  group  cluster
//
// Tools from before RocketMQ 5 manage the same users and rules with the ACL 1.0 requests (codes 50 to 54).
package acl
