// Package auth implements authentication and authorization for all protocols and the HTTP API, with one list of
// users and one list of rules. Start with [Gate], which is a node's access to both, and with decide.go.
//
// A front end first obtains a [Principal]: from [Gate.Login] for a username and password, from [Gate.Conversation]
// for SCRAM, from [Gate.LoginToken] for an OAuth token, or from [Gate.Anonymous]. It translates each request into a
// list of resources and operations ([Need]), and calls Check for all of them before it reveals any part of the
// response. The first matching line decides; a tenant is a virtual host:
//
//	the token has expired                                         denied
//	the user is blocked ([Gate.Block])                            denied
//	the user was deleted, or may not connect from this address    denied
//	a super user, or an administrator outside of tenants          allowed
//	a deny rule matches                                           denied
//	an allow rule or a token's scope matches                      allowed
//	a monitoring user describes something outside of tenants      allowed
//	anonymous, from an address where that is permitted            allowed
//	anything else                                                 denied
//
// With external backends such as LDAP, a password or a certificate is checked by [Gate.Authenticate] in the order of a
// [Chain]. The principal may then have an [Identity], whose rules take the place of those for its name.
//
// A principal with a token or an identity has no account. Never look up a caller by name: use [Snapshot.AccountOf].
// Compare the names of callers only with [NameMatches] and [Principal.Is].
//
// Each node decides from an immutable [Snapshot] of its own copy of the cluster metadata. A rule that the node
// cannot decode might be a deny rule, so it then permits only super users. A node refuses all logins until it has
// loaded the users. HTTP requests between nodes are signed, and need no user ([Nodes]).
//
// # Storage
//
// Users and rules are JSON documents in the cluster metadata:
//
//	gate/user/NAME                    {"v":2, "super":…, "disabled":…, "tags":[…], "limits":{…},
//	                                   "sha256":{salt, iterations, keys}, "sha512":…, "hash":…,
//	                                   "signing":{inner, outer}}
//	gate/id/NAME                      random text that distinguishes a user from earlier ones ([Ref])
//	gate/rule/ID                      {"v":1, "rules":[{effect, principals, hosts, tenant, types,
//	                                   pattern, ops}]}
//	gate/permission/USER/TENANT       {"v":1, "configure":…, "write":…, "read":…}
//	gate/topic/USER/TENANT/EXCHANGE   {"v":1, "write":…, "read":…}
//	gate/blocked/NAME                 {"v":1, "since":…, "by":…}
//	gate/logout/NAME                  {"v":1, "at":…}: console sessions that began until then have ended
//	gate/installed                    {"v":1}: the user list is initialized, even if it is empty
//
// A password is stored as salted SCRAM keys (16,384 iterations of PBKDF2), and as RabbitMQ's password [Hash], which
// definitions files carry between brokers. An imported user has only the hash. Setting the SCRAM keys of one
// mechanism (Credit) removes the hash. For clients that sign requests with HMAC-SHA1, the inner and outer HMAC
// states are stored; they can produce signatures, but do not reveal the password.
//
// # Defaults
//
// A new cluster has one user, guest, with the password guest. It is an administrator with full access to the tenant
// /, and may connect only from the local machine. Anonymous clients may connect from the local machine or from the
// networks in [Options]. They may do everything except act as a cluster member and change users and rules. Only
// administrators may create, change or delete administrators (Keeps).
//
// Configured users replace guest; see [Snapshot.FirstUser] and [Snapshot.ReplaceDefaultUser].
//
// Whether a client is local depends on its source address, never on the address that it connected to.
package auth
