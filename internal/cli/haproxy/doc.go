// Package haproxy provides `trine config haproxy` ([Command]), which prints a load balancer configuration for a running
// cluster. plan.go derives the ports and their servers from the nodes' listeners, settings.go compares the nodes'
// settings with that plan, and output.go writes it in HAProxy's syntax.
//
// With --follow, follower.go keeps the file of a running HAProxy up to date, workers.go looks after the connections
// from before a reload, and machines.go speeds up the detection of a failed machine. They use HAProxy's master socket (master.go).
package haproxy
