package catalog

import (
	"bytes"
	"crypto/sha256"
	"encoding/gob"
	"flag"
	"fmt"
	"math"
	"os"
	"testing"

	"github.com/klauspost/compress/zstd"
	"pgregory.net/rapid"

	"trine/internal/core"
)

var recordVersion = flag.Int("record", 0, "cluster version for which to record logs in testdata/replay")

// recordedLog is a metadata log, with the hash of the catalog after each of its commands. The files in testdata/replay
// were written by the release that introduced their version, or by 0.13.0 for earlier ones. Never record one again.
type recordedLog struct {
	Voters   []core.Member
	Commands [][]byte
	Indexes  []core.Index
	Hashes   [][4]byte
}

func recordingPath(version int) string { return fmt.Sprintf("testdata/replay/%02d.gob.zst", version) }

// stateHash covers the state, and the parts of a result other than its text.
func stateHash(c *Catalog, result []byte) [4]byte {
	res, _ := DecodeResult(result)
	sum := sha256.Sum256(fmt.Append(c.Encode(), res.Kind, res.Revision, res.IDs))
	return [4]byte(sum[:4])
}

func TestRecordedLogsGiveTheSameState(t *testing.T) {
	if *recordVersion != 0 {
		record(t, *recordVersion)
	}
	for version := 1; version <= core.OldestVersion; version++ {
		t.Run(fmt.Sprint("version ", version), func(t *testing.T) {
			for i, log := range readRecording(t, version) {
				c := New(1, log.Voters)
				for n, command := range log.Commands {
					if result := c.Apply(log.Indexes[n], command); stateHash(c, result) != log.Hashes[n] {
						t.Fatalf("log %d: entry %d of kind %d has another result than when it was recorded:\n%s",
							i, log.Indexes[n], command[1], c.Describe())
					}
					if n%16 == i%16 { // nodes have their checkpoints at different indexes
						c = again(t, c)
					}
				}
			}
		})
	}
}

func readRecording(t *testing.T, version int) (logs []recordedLog) {
	compressed, err := os.ReadFile(recordingPath(version))
	if err != nil {
		t.Fatalf("%v; to create it, run this test with -record %d in the release that has introduced the version", err, version)
	}
	r, err := zstd.NewReader(bytes.NewReader(compressed))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if err := gob.NewDecoder(r).Decode(&logs); err != nil || len(logs) == 0 {
		t.Fatalf("got %d logs: %v", len(logs), err)
	}
	return logs
}

// record stores logs of random commands at a cluster version. Each ends with a raise to the newest one, and more commands.
func record(t *testing.T, version int) {
	const logCount, commandCount = 60, 120
	generator := rapid.Custom(func(t *rapid.T) recordedLog {
		w := newWorld()
		log := recordedLog{Voters: w.a.Voters()}
		apply := func(command []byte) {
			index := w.a.Applied() + 1
			log.Commands, log.Indexes = append(log.Commands, command), append(log.Indexes, index)
			log.Hashes = append(log.Hashes, stateHash(w.a, w.a.Apply(index, command)))
		}
		apply(Raise(core.Raise{To: version, New: rapid.Bool().Draw(t, "new")}))
		for n := range core.NodeID(3) {
			apply(Register(core.Peer{Node: n + 1, Disk: core.DiskID(n+1) * 16, Incarnation: 1}, Registration{}))
		}
		w.runs = 1
		for range commandCount {
			apply(w.drawAny(t))
		}
		for _, n := range w.a.Nodes() {
			apply(Put(core.Peer{}, []core.Change{Supporting(n.Peer, math.MaxInt8, "")}))
		}
		apply(Raise(core.Raise{To: core.ClusterVersion}))
		for range commandCount / 8 {
			apply(w.drawAny(t))
		}
		return log
	})
	logs := make([]recordedLog, logCount)
	for i := range logs {
		logs[i] = generator.Example(version*logCount + i)
	}
	var encoded bytes.Buffer
	if err := gob.NewEncoder(&encoded).Encode(logs); err != nil {
		t.Fatal(err)
	}
	w, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression)) // fails only for invalid options
	if err := os.WriteFile(recordingPath(version), w.EncodeAll(encoded.Bytes(), nil), 0o644); err != nil {
		t.Fatal(err)
	}
}

// drawAny is like draw, but also produces the commands and fields that are too rare in its results.
func (w *world) drawAny(t *rapid.T) []byte {
	s, p := w.drawStream(t), w.drawRun(t)
	alter := func(a core.Alteration) []byte {
		return Put(core.Peer{}, []core.Change{{Stream: s.Name, Alter: &a, Copied: rapid.Bool().Draw(t, "copied")}})
	}
	switch uniform(t, 0, 47, "rare command") {
	case 0:
		return Suspend(p)
	case 1:
		return SetRepairDelay(int64(core.RepairDelayDefault / core.Millisecond))
	case 2:
		return MarkPartial(PartialChanges{By: p, Partial: []core.StreamID{s.ID}, Complete: []core.StreamID{w.drawStream(t).ID}})
	case 3:
		cause := sampled(t, []core.LossCause{core.LossTruncation, core.LossCorruption, core.LossAsyncFailover}, "cause")
		return ReportLosses(LossReport{Disk: p.Disk, Evidence: []LossEvidence{{Stream: s.ID, Cause: cause, Epoch: s.Epoch}}})
	case 4, 5:
		return alter(core.Alteration{Role: &core.RoleChange{Role: core.Role(uniform(t, 0, 1, "role")), EpochMin: 3, Redeliver: true}})
	case 6:
		return Put(core.Peer{}, []core.Change{{Key: s.Name, Check: true, If: &core.Condition{Stream: true, ID: s.ID}}, w.drawChange(t)})
	case 7, 8:
		policy := s.Policy
		policy.Copies, policy.MinZones = policy.Copies+1, sampled(t, []int{0, 0, 0, 2}, "zones")
		return alter(core.Alteration{Policy: &policy})
	case 9, 10:
		policy, topic := drawPolicy(t), make([]core.Change, 3)
		for i := range topic {
			topic[i].Define = &core.Definition{Name: fmt.Sprint("t/", uniform(t, 0, 15, "partition")), Policy: policy}
		}
		return Put(core.Peer{}, topic)
	case 11, 12:
		return Arrange(core.Arrangement{Moves: []core.Relocation{{Stream: s.ID, Revision: s.Revision, To: drawNodes(t, 1),
			Repair: uniform(t, 0, 2, "repair") == 0, Cancel: sampled(t, []string{"", "", "x"}, "cancel")}}})
	case 13:
		return Arrange(core.Arrangement{Admissions: []core.Admission{{Stream: s.ID, Revision: s.Revision, Add: drawNodes(t, 0)}}})
	case 14, 15, 16:
		w.runs++
		p.Disk, p.Incarnation = max(p.Disk, core.DiskID(p.Node)*16), core.Incarnation(w.runs)
		return RegisterRun(p, Registration{Itemized: true, Unflushed: []core.StreamID{s.ID}, Runs: core.DiskRuns{Last: w.a.lastRun(p.Disk)}})
	case 17:
		w.runs++
		node := core.NodeID(uniform(t, 4, 5, "witness"))
		return RegisterRun(core.Peer{Node: node, Disk: core.DiskID(node)*16 + 9, Incarnation: core.Incarnation(w.runs)}, Registration{Witness: true})
	}
	return w.draw(t)
}
