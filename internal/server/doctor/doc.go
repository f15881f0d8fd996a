// Package doctor checks a node's addresses, certificates, clocks, disk, resource limits and roles, and the programs
// for a floating address on its machine. It contacts only the node itself, the other nodes of its cluster and the
// addresses that the node advertises.
package doctor
