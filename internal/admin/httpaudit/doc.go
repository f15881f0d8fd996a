// Package httpaudit adds the changes, downloads and logins of all HTTP APIs to the audit log. Package admin puts
// [Handler] in front of the listeners for clients, so a request that one node sends to another is not recorded again.
//
// Start with routes.go, which must list every route whose method is not GET.
package httpaudit
