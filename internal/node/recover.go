package node

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/recovery"
	"trine/internal/journal"
	"trine/internal/journal/vfs"
)

// The file recovery in the data directory is what is known of the last recovery from a lost majority.
// Each phase begins with its writing, so that a recovery which was interrupted goes on with the next
// start of the node, or of the command:
//
//	Waits ── all survivors have told each other what they have ──▶ Decided ── this disk has the
//	new catalog and belongs to the new cluster ──▶ Done
const (
	recoveryName = "recovery"
	recoveryMax  = 1 << 30
)

// Survivor is the data directory of a stopped node whose cluster lost its majority.
type Survivor struct {
	Disk *recovery.Disk
	Last *recovery.File // what is known of the last recovery; nil: there was none

	fs  vfs.FS
	dir string
}

// OpenSurvivor looks into the data directory of a node that is stopped, and changes nothing.
func OpenSurvivor(files vfs.FS, dir string) (*Survivor, error) {
	if _, err := vfs.ReadFile(files, path.Join(dir, votersName), 1); err != nil {
		return nil, &core.Error{Op: "recover", Name: dir, Kind: core.NotExist,
			Detail: "not the data directory of a cluster node", Err: err}
	}
	if _, err := vfs.ReadFile(files, path.Join(dir, witnessName), 1); err == nil {
		return nil, &core.Error{Op: "recover", Name: dir, Kind: core.Invalid, Detail: "a witness cannot be recovered because it stores " +
			"no messages. To recover the cluster:\n" +
			"  1. Run this command on the other surviving nodes, and include this witness in --lost.\n" +
			"  2. Start those nodes, then start the witness with an empty data directory."}
	}
	s := &Survivor{fs: files, dir: dir}
	j, report, err := s.open(journal.UntouchedFS(files))
	if err != nil {
		return nil, err
	}
	defer j.Close()
	if s.Last, err = readRecovery(files, dir); err != nil {
		return nil, err
	}
	s.Disk, err = s.read(j, report)
	return s, err
}

// LastRecovery gives what a data directory knows of its last recovery.
func LastRecovery(files vfs.FS, dir string) (*recovery.File, error) {
	f, err := readRecovery(files, dir)
	if err == nil && f == nil {
		err = &core.Error{Op: "show recovery", Name: dir, Kind: core.NotExist, Detail: "quorum recovery has not been run on this node"}
	}
	return f, err
}

func (s *Survivor) open(files vfs.FS) (*journal.Journal, *core.DiskReport, error) {
	return journal.Open(files, s.dir, journal.Options{NewDiskID: func() core.DiskID { return core.DiskID(drawID()) }})
}

func (s *Survivor) read(j *journal.Journal, report *core.DiskReport) (*recovery.Disk, error) {
	f, err := readVoters(s.fs, s.dir)
	if err != nil && !slices.ContainsFunc(report.Streams, func(r core.Recovered) bool {
		return r.Stream == core.CatalogStream && r.Checkpoint != nil
	}) {
		return nil, err
	}
	d, err := recovery.Read(report, f.voters)
	if err == nil {
		d.Date(j.Load)
	}
	return d, err
}

// Check refuses a recovery that is none: nil, it may begin. done: these nodes were lost and given up before.
func (s *Survivor) Check(lost []core.NodeID) (done bool, err error) {
	refuse := func(k core.Kind, text string, args ...any) (bool, error) {
		return false, &core.Error{Op: "recover", Kind: k, Detail: fmt.Sprintf(text, args...)}
	}
	if f := s.Last; f != nil && f.Phase == recovery.Decided {
		if !sameNodes(f.LostNodes(), lost) {
			return refuse(core.Conflict, "recovery from the loss of nodes %s is already in progress; finish it first with --lost %s",
				nodeList(f.LostNodes()), nodeList(f.LostNodes()))
		}
		return false, nil
	}
	var known []core.NodeID
	for _, p := range s.Disk.Known {
		known = append(known, p.Node)
	}
	if f := s.Last; f != nil && f.Phase == recovery.Done && sameNodes(f.LostNodes(), lost) &&
		!slices.ContainsFunc(lost, func(id core.NodeID) bool { return slices.Contains(known, id) }) {
		return true, nil
	}
	for _, id := range lost {
		if id == s.Disk.Node {
			return refuse(core.Invalid, "--lost includes node %d, which owns this data directory; list only the lost nodes", id)
		}
	}
	if s.Disk.Index == 0 {
		return refuse(core.Unavailable, "this node cannot be recovered because it has no readable cluster metadata. "+
			"To recover the cluster:\n"+
			"  1. Run this command on the other surviving nodes, and include this node in --lost.\n"+
			"  2. Start those nodes, then start this node with an empty data directory.")
	}
	witnesses := slices.DeleteFunc(s.Others(lost), func(id core.NodeID) bool { return !s.Disk.IsWitness(id) })
	if all := slices.Concat(lost, witnesses); s.Disk.Majority(lost) && !s.Disk.Majority(all) {
		return refuse(core.Invalid, "recovery is not needed, because a majority remains without node %s.\n"+
			"  1. Start this node and the witness.\n"+
			"  2. Remove the lost nodes with `trine node remove`.\n"+
			"If no leader is elected because this node's metadata is out of date:\n"+
			"  1. Stop this node and the witness.\n"+
			"  2. Run this command with --lost %s.\n"+
			"  3. Start this node, then start the witness with an empty data directory.", nodeList(lost), nodeList(all))
	}
	if s.Disk.Majority(lost) {
		return refuse(core.Invalid, "recovery is not needed, because a majority remains without node %s.\n"+
			"  1. Start the remaining nodes.\n"+
			"  2. Remove the lost nodes with `trine node remove`.", nodeList(lost))
	}
	for _, id := range s.Others(lost) {
		if s.Disk.IsWitness(id) {
			return refuse(core.Invalid, "node %d is a witness and stores no messages; include it in --lost, and start it "+
				"with an empty data directory once the other nodes are running", id)
		}
	}
	return false, nil
}

// Unknown gives those of the lost nodes of which this one never heard: they joined after it had stopped, or
// their numbers are wrong.
func (s *Survivor) Unknown(lost []core.NodeID) []core.NodeID {
	return slices.DeleteFunc(slices.Clone(lost), func(id core.NodeID) bool {
		return slices.ContainsFunc(s.Disk.Known, func(p recovery.Place) bool { return p.Node == id })
	})
}

// Others gives the survivors beside this node: each of them has to be recovered alike.
func (s *Survivor) Others(lost []core.NodeID) []core.NodeID {
	if f := s.Last; f != nil && f.Phase == recovery.Decided {
		return nil // they have met
	}
	return recovery.Missing([]recovery.Survivor{s.Disk.Survivor}, lost)
}

// Plan gives what Recover would come to, where no other node survived.
func (s *Survivor) Plan(lost []core.NodeID) (*recovery.Outcome, error) {
	if f := s.Last; f != nil && f.Phase == recovery.Decided {
		return f.Outcome, nil
	}
	return s.Disk.Recover(lost, []recovery.Survivor{s.Disk.Survivor})
}

// Recover has the node go on without those that are lost: at once, or, where others survived, with the
// next start, when they have told each other what they have.
func (s *Survivor) Recover(lost []core.NodeID, now core.Stamp) (*recovery.File, error) {
	j, _, err := s.open(s.fs)
	if err == nil {
		err = j.Close() // which flushes all that is there: what is counted on stays
	}
	if err != nil {
		return nil, err
	}
	j, report, err := s.open(s.fs)
	if err != nil {
		return nil, err
	}
	f := s.Last
	if f == nil || f.Phase != recovery.Decided {
		f = &recovery.File{Phase: recovery.Waits, Cluster: report.Cluster, At: now}
		if s.Last != nil {
			f.Former = s.Last.Former
		}
		for _, id := range lost {
			f.Lost = append(f.Lost, recovery.Place{Node: id})
		}
		if len(s.Others(lost)) == 0 {
			err = s.decide(f, j, report, lost)
		}
	}
	if err == nil {
		err = writeRecovery(s.fs, s.dir, f)
	}
	if err == nil && f.Phase == recovery.Decided {
		err = finishRecovery(s.fs, s.dir, j, report, f)
	}
	return f, errors.Join(err, j.Close())
}

func (s *Survivor) decide(f *recovery.File, j *journal.Journal, report *core.DiskReport, lost []core.NodeID) error {
	d, err := s.read(j, report) // again: the node may have run since it was looked at
	if err != nil {
		return err
	}
	out, err := d.Recover(lost, []recovery.Survivor{d.Survivor})
	if err == nil {
		decided(f, out)
	}
	return err
}

// decided makes f the file of a recovery whose outcome is known.
func decided(f *recovery.File, out *recovery.Outcome) {
	f.Phase, f.Outcome, f.Lost = recovery.Decided, out, out.Report.Lost
	if !slices.Contains(f.Former, out.Report.From) {
		f.Former = append(f.Former, out.Report.From)
	}
}

// finishRecovery makes a disk what was decided. Each step may be done again.
func finishRecovery(files vfs.FS, dir string, j *journal.Journal, report *core.DiskReport, f *recovery.File) error {
	refused, err := j.WriteEach(f.Outcome.Writes(report))
	if err == nil && len(refused) > 0 {
		err = refused[0].Err
	}
	if err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	r := &f.Outcome.Report
	old, _ := readVoters(files, dir) // else the catalog's checkpoint knows its version
	voter := found{cluster: r.Cluster, born: old.born}
	for _, p := range r.Survivors {
		if p.Node == r.Catalog {
			voter.voters = []core.Member{{Node: p.Node, Disk: p.Disk, InSync: true}}
		}
	}
	if err := writeVoters(files, dir, voter); err != nil {
		return err
	}
	if err := j.Rebind(r.From, r.Cluster); err != nil {
		return err
	}
	f.End()
	return writeRecovery(files, dir, f)
}

// resumeRecovery finishes a recovery that was interrupted. again: the disk is another than was read.
func (n *Node) resumeRecovery(j *journal.Journal, report *core.DiskReport) (again bool, err error) {
	f, err := readRecovery(n.cfg.FS, n.cfg.Dir)
	if f == nil || err != nil {
		return false, err
	}
	if again = f.Phase == recovery.Decided; again {
		n.log.Info("applying the recovery result to the data directory", "lost", nodeList(f.LostNodes()))
		err = finishRecovery(n.cfg.FS, n.cfg.Dir, j, report, f)
	}
	if f.Phase == recovery.Done && len(f.Outcome.Report.Survivors) == 1 {
		f.Outcome.Report.Streams = nil // there may be many, and nobody asks this run
	}
	n.survived.Store(f) // others may ask: what it says does not change from here on
	return again, err
}

// leftBehind reports whether a cluster went on as this one, without who still belongs to it.
func (n *Node) leftBehind(cluster uint64) bool {
	f := n.survived.Load()
	return f != nil && slices.Contains(f.Former, cluster) && cluster != n.cluster.Load()
}

// adviseLeftBehind says what to do with a node that comes with the data of the cluster before.
func (n *Node) adviseLeftBehind(id core.NodeID) string {
	lost := n.survived.Load().LostNodes()
	if slices.Contains(lost, id) {
		return fmt.Sprintf("node %d was declared lost during recovery; start it with an empty data directory", id)
	}
	return fmt.Sprintf("if node %d survived, stop it and run `trine node recover --lost %s` on it; otherwise start it "+
		"with an empty data directory", id, nodeList(lost))
}

func writeRecovery(files vfs.FS, dir string, f *recovery.File) error {
	if err := vfs.WriteFile(files, dir, path.Join(dir, recoveryName), sealFile(f.Encode())); err != nil {
		return fmt.Errorf("save recovery state: %w", err)
	}
	return nil
}

// readRecovery gives what writeRecovery wrote; nil: there is no such file.
func readRecovery(files vfs.FS, dir string) (*recovery.File, error) {
	name := path.Join(dir, recoveryName)
	b, err := vfs.ReadFile(files, name, recoveryMax)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var f *recovery.File
	if err == nil {
		b, err = openFile(b)
	}
	if err == nil {
		f, err = recovery.DecodeFile(b)
	}
	if err != nil {
		return nil, fmt.Errorf("read %q: %w", name, err)
	}
	return f, nil
}

func sameNodes(a, b []core.NodeID) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// nodeList writes numbers with commas between them, as --lost takes them.
func nodeList(ids []core.NodeID) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(slices.Sorted(slices.Values(ids))), "[]"), " ", ",")
}

// sealFile puts a checksum behind a file's content, openFile checks and removes it.
func sealFile(b []byte) []byte {
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, journal.Castagnoli))
}

func openFile(b []byte) ([]byte, error) {
	n := len(b) - 4
	if n < 0 || crc32.Checksum(b[:n], journal.Castagnoli) != binary.BigEndian.Uint32(b[n:]) {
		return nil, errors.New("file is corrupt: checksum mismatch")
	}
	return b[:n], nil
}
