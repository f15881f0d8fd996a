// Package sasl authenticates Kafka clients with SASL PLAIN, SCRAM and OAUTHBEARER, using package auth. A [Session]
// is the authentication state of a connection, and an [Exchange] processes the messages of one login. Its errors do
// not reveal whether a user exists.
//
// [Describe] and [Alter] handle the requests that manage SCRAM credentials.
package sasl
