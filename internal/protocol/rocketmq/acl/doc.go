// Package acl says who sends RocketMQ's requests and whether they may, over the users and
// rules of package gate, and lets RocketMQ's administrators change these.
//
// Each request is signed by itself, the password being the key:
//
//	AccessKey   the user
//	Signature   base64(HMAC-SHA1(password, values of all other fields in order of their
//	            names, then the body))
//
// What a request needs follows RocketMQ's second access control list, of release 5.3:
//
//	Pub Sub Create Update Delete Get           List               on Topic  Group  Cluster
//	write read create alter delete describe    describe configs   of queue  group  cluster
//
// Administrators of releases before 5 speak of the first list (codes 50 to 54): the same
// users and rules, in its words.
package acl
