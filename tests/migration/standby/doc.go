// Package standby tests standby links with two clusters of real processes, and runs the procedures in docs/operate/STANDBY.md.
package standby
