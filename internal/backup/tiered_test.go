package backup

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/service/auth/authtest"
	"trine/internal/service/monitor"
)

var errBucket error = &core.Error{Op: "read", Kind: core.Unavailable, Detail: "tiered storage"}

func TestBucketOutageDelaysOrFailsABackup(t *testing.T) {
	type row struct {
		outage, took     time.Duration
		localOnly        bool
		contents, reason string
	}
	inVirtualTime(t, map[string]row{
		"short outage":        {outage: 30 * time.Second, took: 30 * time.Second, contents: "5 0 0 0"},
		"long outage":         {outage: time.Hour, took: 30 * time.Second, reason: "failed to read kafka topic jobs from offset 0"},
		"only local messages": {outage: time.Hour, localOnly: true, took: retryEvery, contents: "2 3 3 2"},
		"local, no outage":    {localOnly: true, took: retryEvery, contents: "2 3 3 2"},
	}, func(t *testing.T, row row) {
		const localStart = 3
		c, began, finds := newCluster(t), time.Now(), 0
		c.topic(jobs, "a", "b", "c", "d", "e")
		c.before = func(what call) error {
			if r, ok := what.arg.(core.Read); ok && r.Parts[0].From < localStart && time.Since(began) < row.outage {
				return errBucket
			} else if what.verb != "find" {
				return nil
			}
			finds++
			return map[int]error{1: errRefused}[finds]
		}
		c.after = func(_ call, response any) {
			if found, ok := response.(*core.Found); ok {
				found.Offset = localStart
			}
		}
		var file bytes.Buffer
		authtest.Error(t, "backup", c.s.Write(t.Context(), Choice{LocalOnly: row.localOnly}, &file), row.reason)
		contents, err := archive.Verify(&file, nil)
		authtest.Error(t, "archive", err, row.reason)
		if expect(t, "duration", time.Since(began), row.took); err == nil {
			r := NewReport(contents)
			expect(t, "messages, omitted offsets, start and searches", fmt.Sprint(r.Messages, r.Contents[0].Omitted, contents.Streams[0].Start, finds), row.contents)
			expect(t, "lacks", r.Lacks, "[]")
		}
	})
}

func TestResponseAnnouncesHowMuchIsReadFromTheBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.stop(2, 3)
		remote := map[core.StreamID]bool{c.topic(jobs): true, c.topic("kafka/jobs/1"): true, c.topic(trades): true, c.topic("kafka/local/0"): false}
		c.after = func(_ call, response any) {
			if all, ok := response.(*[]core.Figures); ok {
				for i, f := range *all {
					if remote[f.Stream] {
						(*all)[i].Tier = &core.TierFigures{Stream: &core.Stream{}, LocalStart: 5,
							Manifest: &core.Manifest{End: 5, Objects: []core.TierObject{{Next: 5, Bytes: 100}}}}
					}
				}
			}
		}
		c.addUsers()
		survey := monitor.New(c.s.c, c.s.nodes, nil, nil)
		defer survey.Close()
		for _, row := range []struct {
			query string
			err   error
			want  string
		}{{"", nil, "300"}, {"topic=jobs", nil, "200"}, {"topic=local", nil, ""}, {"local_only=1", nil, ""}, {"", errRefused, ""}} {
			c.s.o.Survey = func() (*monitor.Survey, error) { return survey, row.err }
			w := c.request("root", "GET ?"+row.query, nil)
			expect(t, row, fmt.Sprint(w.Result().Header.Get(RemoteBytesHeader), w.Flushed), fmt.Sprint(row.want, row.want != ""))
		}
	})
}

func TestRestoreOfTieredTopicDependsOnTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, c := newCluster(t), newCluster(t)
		keep := core.Keep{MsMax: 1000, Tier: core.Tiering{Upload: true, LocalMs: 1}}
		source.define(core.Definition{Name: jobs, Keep: keep})
		f := source.backup(Choice{})
		expectNotes(t, c.restore(f, Wish{}), "kafka topic jobs uses tiered storage, but this node has no bucket")
		expect(t, "settings", c.Streams().Lookup(jobs).Keep, keep)
	})
}
