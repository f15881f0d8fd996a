// Package power cuts the power of a node directly after the broker has acknowledged, moved or copied messages. Its tests
// need root privileges and loop devices.
package power
