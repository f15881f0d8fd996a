package journal

import "trine/internal/journal/vfs"

// Names in package vfs, for test files that do not import it yet.
type MemFS = vfs.MemFS

var NewFaultFS, NewMemFS, ReadFile = vfs.NewFaultFS, vfs.NewMemFS, vfs.ReadFile
