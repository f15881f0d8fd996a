// Package login implements the routes that start, renew and end a session of the console: with a password
// (password.go), or by single sign-on (sso.go, tokensession.go). These routes require no login, and their paths and
// errors have the form of RabbitMQ's management API. Start with [Handler.AddRoutes].
//
// A node stores no sessions. They are signed or encrypted cookies, which package service/auth creates, and verifies for
// all other routes.
package login
