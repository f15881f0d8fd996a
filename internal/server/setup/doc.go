// Package setup provides `trine setup` ([Command]), which turns a machine with the package and the cluster secret into a
// member of a cluster. With a floating address, it also configures HAProxy, keepalived and conntrackd.
//
// machine.go derives a [Machine] from the flags, and files.go fills in the templates for it. plan.go compares them with
// the installed files and services, and existing.go refuses what would harm a node that is already there. Only apply.go
// changes anything. All access to the operating system goes through a host (host.go), which the tests replace.
//
// After the setup, package cli/haproxy keeps HAProxy's file up to date.
package setup
