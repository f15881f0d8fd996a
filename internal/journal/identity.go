package journal

import "trine/internal/core"

// Mark raises the directory's format version. Call it before writing anything that requires the version.
func (j *Journal) Mark(version int) error { return j.identity.RaiseVersion(version) }

// Bind assigns the directory to a node of a cluster. It fails if the directory belongs to another one.
func (j *Journal) Bind(cluster uint64, node core.NodeID) error { return j.identity.Bind(cluster, node) }

// Rebind changes the directory's cluster ID, after a recovery from a loss of quorum.
func (j *Journal) Rebind(from, to uint64) error { return j.identity.Rebind(from, to) }

// MarkRegistered records that the cluster has registered this run, and any unclean shutdown before it.
func (j *Journal) MarkRegistered() error { return j.identity.MarkRegistered() }

// BeginRun begins a new run within this process, and returns the run history.
func (j *Journal) BeginRun() (core.DiskRuns, error) { return j.identity.BeginRun() }

// ReplaceDiskID returns a new disk ID to a directory that was restored from an older copy.
func (j *Journal) ReplaceDiskID(as core.DiskID) error { return j.identity.ReplaceDiskID(as) }
