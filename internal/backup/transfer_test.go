package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/service/auth/authtest"
	"trine/internal/service/httpjson"
)

func TestDownloadIsCompleteOrFailsVisiblyWhicheverStepFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.topic(jobs, strings.Repeat("x", 10000))
		c.stop(2, 3)
		outcomes := map[string]bool{}
		for n, failed := 1, (&call{verb: "first"}); failed.verb != ""; n++ {
			failed = c.atCall(n, func() error { return errRefused })
			w, name := httptest.NewRecorder(), time.Now().UTC().Format("2006-01-02T15-04-05Z")
			aborted := func() (aborted bool) {
				defer func() { aborted = recover() == http.ErrAbortHandler }()
				r := &httpjson.Request{Request: httptest.NewRequest(http.MethodGet, "/", nil)}
				if err := c.s.download(w, r, downloadQuery{transferQuery: transferQuery{"a"}}); err != nil {
					problem(w, httpjson.Status(err), err)
				}
				return false
			}()
			p, size := c.s.transfers.progress("a"), int64(w.Body.Len())
			if outcomes[fmt.Sprint(w.Code, aborted)] = true; aborted || w.Code != http.StatusOK {
				expect(t, failed, fmt.Sprint(p.Done, p.Backup, strings.Contains(p.Error, "refused")), "true <nil> true")
				continue
			}
			contents := authtest.Must(archive.Verify(w.Body, nil))
			expect(t, failed, fmt.Sprint(p.Done, p.Bytes, p.Error, *p.Backup, size < 1000, w.Flushed), fmt.Sprint(true, size, "", *NewReport(contents), true, true))
			expect(t, failed, w.Header(), http.Header{"Cache-Control": {"no-store"}, "Content-Type": {"application/octet-stream"},
				"Content-Disposition": {`attachment; filename="` + name + `.trinebackup"`}})
		}
		expect(t, "status, and whether the response was aborted", outcomes, "map[200 false:true 200 true:true 503 false:true]")
	})
}

func TestUploadReportsItsResultOrItsInterruption(t *testing.T) {
	type row struct {
		missing, announced int // bytes that are not sent, and that Content-Length has in addition to those that are
		failure            error
		canceled           bool
		status             int
		err                string
	}
	reset := errors.New("connection reset")
	inVirtualTime(t, map[string]row{
		"complete":           {status: http.StatusOK},
		"truncated file":     {missing: 1, status: http.StatusBadRequest, err: "backup is truncated"},
		"connection ends":    {missing: 1, announced: 1, status: http.StatusBadRequest, err: "the upload was interrupted after"},
		"client is gone":     {missing: 1, announced: 1, failure: reset, canceled: true, status: http.StatusBadRequest, err: "the upload was interrupted after"},
		"another read error": {missing: 1, announced: 1, failure: reset, status: http.StatusBadRequest, err: "connection reset"},
	}, func(t *testing.T, row row) {
		file, c := craft(core.Definition{Name: jobs}, archive.Held{Next: 1, Records: 1}, batchesAt(0)).data, newCluster(t)
		file = file[:len(file)-row.missing]
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		r := httptest.NewRequestWithContext(ctx, http.MethodPost, Path+"/upload?id=a", io.MultiReader(bytes.NewReader(file), ioFunc(func([]byte) (int, error) {
			if row.canceled {
				cancel()
			}
			return 0, cmp.Or(row.failure, io.EOF)
		})))
		r.ContentLength = int64(len(file) + row.announced)
		c.addUsers()
		w := c.serve("root", r)
		p := c.s.transfers.progress("a")
		expect(t, "progress", fmt.Sprint(w.Code, p.Done, p.Bytes, p.Restored != nil, p.Error == ""), fmt.Sprint(row.status, true, len(file), row.err == "", row.err == ""))
		if !strings.Contains(p.Error, row.err) || !strings.Contains(w.Body.String(), cmp.Or(row.err, `"messages": 1`)) {
			t.Errorf("got %s and the progress %+v, want %q", w.Body, p, row.err)
		}
	})
}

func TestTransferIsLimitedToTheDefaultRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, write := time.Now(), new(transfers).start("a").metered(func([]byte) (int, error) { return 25_000_000, nil })
		for range 4 {
			authtest.Must(write(nil))
		}
		expect(t, "time for 100 MB", time.Since(began), 2*time.Second)
	})
}

func TestProgressIsFoundOnAnyNode(t *testing.T) {
	type row struct {
		on, down core.NodeID
		failing  string
		want     string
	}
	inVirtualTime(t, map[string]row{
		"this node":    {1, 0, "", "200 true []"},
		"second node":  {2, 0, "", "200 true [ask 2 /progress/local]"},
		"third node":   {3, 0, "", "200 true [ask 2 /progress/local ask 3 /progress/local]"},
		"node is down": {3, 2, "", "200 true [ask 3 /progress/local]"},
		"node fails":   {3, 0, "3", "404 false [ask 2 /progress/local ask 3 /progress/local]"},
	}, func(t *testing.T, row row) {
		c := newCluster(t)
		c.stop(row.down)
		c.before = func(what call) error {
			if node, _, _ := strings.Cut(what.name, " "); node == row.failing {
				return errRefused
			} else if node == fmt.Sprint(row.on) {
				c.s.transfers.start("a").finish(Progress{}, nil)
			}
			return nil
		}
		if row.on == 1 {
			c.s.transfers.start("a").finish(Progress{}, nil)
		}
		c.addUsers()
		w := c.request("root", "GET /progress?id=a", nil)
		var p Progress
		authtest.Must(0, json.NewDecoder(w.Body).Decode(&p))
		expect(t, "response", fmt.Sprint(w.Code, p.Done, c.called("ask"), w.Body.Len()), row.want+" 0")
	})
}

func TestFinishedTransfersAreEvictedFirst(t *testing.T) {
	var ts transfers
	ts.start("running")
	for i := range 2 * transfersMax {
		ts.start(fmt.Sprint(i)).finish(Progress{}, errors.New("failed"))
	}
	if len(ts.recent) != transfersMax || ts.progress("running") == nil || ts.progress("0") != nil {
		t.Errorf("kept %d transfers, starting with %q", len(ts.recent), ts.recent[0].id)
	}
	for i := range transfersMax {
		ts.start(fmt.Sprint("running-", i))
	}
	if len(ts.recent) != transfersMax || ts.progress("running") != nil || ts.progress("running-0") == nil {
		t.Errorf("kept %d running transfers, starting with %q", len(ts.recent), ts.recent[0].id)
	}
}
