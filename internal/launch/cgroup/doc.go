// Package cgroup limits the memory and the CPU time of a child process, as a container does. The tests and the benchmarks
// use it. It requires Linux and root privileges, and supports versions 1 and 2 of control groups. Start with [New].
package cgroup
