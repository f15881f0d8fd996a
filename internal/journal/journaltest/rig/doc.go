// Package rig connects the lower components of the journal on a disk in memory, so that a component can be tested
// through its exported API without a Journal.
package rig
