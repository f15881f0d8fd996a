package journal

import "trine/internal/journal/vfs"

// Former names in package vfs, for callers that do not import it yet.
type (
	FS    = vfs.FS
	Fault = vfs.Fault
)

// Former names in package vfs.
const OpSync, StalledDisk = vfs.OpSync, vfs.StalledDisk

// Former names in package vfs.
var (
	OSFS, VolatileFS, ControlledFS     = vfs.OSFS, vfs.VolatileFS, vfs.ControlledFS
	NewFaultFS, NewMemFS, InheritOwner = vfs.NewFaultFS, vfs.NewMemFS, vfs.InheritOwner
)
