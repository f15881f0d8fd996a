// Package httpauth is the authentication backend that asks an HTTP service about logins and permissions. It sends the
// same requests as RabbitMQ's rabbitmq_auth_backend_http. The server opens it if auth_backends includes http.
//
// Start with [Backend]. Its decisions are cached by [auth.DecisionCache], which also keeps the requests away from the
// event loops.
package httpauth
