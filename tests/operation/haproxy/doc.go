// Package haproxy tests the PROXY protocol and the output of trine config haproxy on every client listener, through a
// real HAProxy.
package haproxy
