package backup

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"trine/internal/backup/archive"
	"trine/internal/core"
)

func TestDownloadIsCompleteOrFailsVisiblyWhicheverStepFails(t *testing.T) {
	f := startFaulty(t)
	f.fill(core.Definition{Name: "kafka/jobs/0"}, core.Record{Stamp: -1, Value: []byte("hello")})
	s := f.server()
	defer s.Close()
	server := httptest.NewServer(withTransferID(s.download))
	defer server.Close()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}} // which never retries
	f.fault = refused
	aborted := false
	for step := int64(1); f.at.Load() <= 0; step++ {
		f.at.Store(step)
		var body []byte
		resp, err := client.Get(server.URL + "?id=a")
		if err == nil {
			body, err = io.ReadAll(resp.Body)
			resp.Body.Close()
		}
		aborted = aborted || err != nil
		p := s.transfers.progress("a")
		if err != nil || resp.StatusCode != http.StatusOK {
			if !p.Done || !strings.Contains(p.Error, "refused") {
				t.Errorf("step %d: the download failed, but its progress is %+v", step, p)
			}
			continue
		}
		if _, err := archive.Verify(bytes.NewReader(body), nil); err != nil || p.Backup == nil || p.Bytes != int64(len(body)) {
			t.Errorf("step %d: downloaded %d bytes: %v, progress %+v", step, len(body), err, p)
		}
	}
	if !aborted {
		t.Error("no download was aborted")
	}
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
}

func TestInspectNeedsOnlyTheEndsOfAFile(t *testing.T) {
	f := startFaulty(t)
	value := make([]byte, 10*excerptHead)
	rand.Read(value)
	f.fill(core.Definition{Name: "kafka/jobs/0"}, core.Record{Stamp: -1, Value: value})
	s := f.server()
	defer s.Close()
	var out bytes.Buffer
	f.must(s.Write(t.Context(), Choice{}, &out))
	file := out.Bytes()
	for _, c := range []struct {
		name   string
		file   []byte
		tail   int
		status int
		want   string
	}{
		{"whole", file, len(file) - excerptHead, 200, `"name":"jobs","parts":1,"messages":1`},
		{"ends", file, 2000, 200, `"name":"jobs","parts":1,"messages":1`},
		{"short end", file, 30, 416, "index"},
		{"truncated", file[:len(file)-1], 2000, 400, "backup is truncated"},
		{"foreign", value, 2000, 400, "not a Trine backup"},
		{"newer", slices.Concat(file[:4], []byte{9}, file[5:]), 2000, 400, "unsupported backup format version 9"},
	} {
		body := slices.Concat(c.file[:excerptHead], c.file[len(c.file)-c.tail:])
		w := httptest.NewRecorder()
		s.inspect(w, httptest.NewRequest("POST", fmt.Sprint("/?size=", len(c.file)), bytes.NewReader(body)))
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%s: got %d %s, want %d with %q", c.name, w.Code, w.Body, c.status, c.want)
		}
	}
}
