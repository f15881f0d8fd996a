// Package acls implements the requests of `trine acl` and of the console's access rules page: [List], [Create],
// [Delete] and [Check]. Each takes a [Selector], which names users, resources and operations. Package admin routes
// and authorizes the requests, and package auth stores the rules.
package acls
