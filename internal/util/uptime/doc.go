// Package uptime measures elapsed time, whatever happens to the system clock. The node uses it for leases and as the
// anchor of the cluster time, and other packages use it for intervals.
//
// Go's monotonic clock is not sufficient for that. It stops while the machine is suspended, and time.Now omits it if the
// system clock shows a year after 2157. Start reading at Clock.
package uptime
