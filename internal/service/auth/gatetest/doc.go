// Package gatetest provides users and access rules for the tests of packages that authorize requests. Start with [New].
//
// Tests write a rule as its effect, user, operation, resource type, name and host, in the terms of `trine acl`. The
// cluster has no name, and the host is optional:
//
//	allow ann read topic orders*
//	deny * alter cluster from 10.0.0.0/8
package gatetest
