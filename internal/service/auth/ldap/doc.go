// Package ldap is the [auth.Backend] for LDAP directories, including Active Directory. [Parse] reads RabbitMQ's
// settings auth_ldap.*, and [Open] returns the backend. Start reading with login.go, and then membership.go.
//
// A login opens its own connections and closes them again, so there is no state to repair after an outage. Package
// auth limits and caches the calls. Referrals are never followed.
package ldap
