// Package standby tests standby links with two clusters of real processes, and runs the procedures in docs/STANDBY.md.
package standby
