// Package oauth tests logins with OAuth tokens against a real identity provider, with the standard AMQP and Kafka
// clients.
package oauth
