// Package cgroup limits the memory of a child process, as a container does. The soak test and the end-to-end tests use
// it. It requires Linux and root privileges, and supports versions 1 and 2 of control groups. Start with [New].
package cgroup
