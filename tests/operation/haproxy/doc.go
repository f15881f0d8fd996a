// Package haproxy tests the PROXY protocol on every client listener, through a real HAProxy.
package haproxy
