package console

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"encoding/json"
	"html/template"
	"io/fs"
	"mime"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/protocol"
)

//go:embed static
var static embed.FS

// file is one of them as it is sent.
type file struct {
	kind       string
	plain, zip []byte
}

// site is all that is served: files below a folder that is named after what they say, so that
// browsers may keep them for good, and the page that leads there.
type site struct {
	folder string // "static/…/"
	index  file
	files  map[string]file
}

// Handler answers at "/" and below "/static/"; for all else it is as if there were nothing.
func Handler() http.Handler {
	made := sync.OnceValue(build)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			http.Error(w, "method not allowed", http.StatusMethodNotAllowed)
			return
		}
		made().serve(w, r)
	})
}

func (s *site) serve(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("X-Content-Type-Options", "nosniff")
	if r.URL.Path == "/" {
		h.Set("Cache-Control", "no-cache")
		h.Set("Content-Security-Policy", "default-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'self'")
		h.Set("Referrer-Policy", "no-referrer")
		s.index.send(w, r)
		return
	}
	// Another release's page may ask for what that release had in the same place.
	rest, ours := strings.CutPrefix(strings.TrimPrefix(r.URL.Path, "/"), s.folder)
	keep := "public, max-age=31536000, immutable"
	if !ours {
		keep = "no-store"
		_, rest, _ = strings.Cut(strings.TrimPrefix(rest, "static/"), "/")
	}
	f, there := s.files[rest]
	if !there || !strings.HasPrefix(r.URL.Path, "/static/") {
		http.NotFound(w, r)
		return
	}
	h.Set("Cache-Control", keep)
	f.send(w, r)
}

func (f *file) send(w http.ResponseWriter, r *http.Request) {
	h, body := w.Header(), f.plain
	h.Set("Content-Type", f.kind)
	h.Set("Vary", "Accept-Encoding")
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		h.Set("Content-Encoding", "gzip")
		body = f.zip
	}
	if r.Method == http.MethodGet {
		_, _ = w.Write(body) // who is gone needs no page
	}
}

func build() *site {
	s := &site{files: map[string]file{}}
	sum := sha256.New()
	early := []string{"pages/overview.js"} // modules that every page needs, and the first one
	err := fs.WalkDir(static, "static", func(at string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := static.ReadFile(at)
		name := strings.TrimPrefix(at, "static/")
		sum.Write(append([]byte(name+"\x00"), b...))
		s.files[name] = pack(kindOf(name), b)
		if path.Ext(name) == ".js" && !strings.HasPrefix(name, "pages/") && name != "early.js" {
			early = append(early, name)
		}
		return err
	})
	core.Assert(err == nil, "failed to read embedded console files: %v", err)
	s.folder = "static/" + hex.EncodeToString(sum.Sum(nil)[:6]) + "/"
	var page bytes.Buffer
	t, err := template.New("index").Parse(string(s.files["index.html"].plain))
	if err == nil {
		err = t.Execute(&page, map[string]any{"Folder": s.folder, "Early": early, "Protocols": protocols()})
	}
	core.Assert(err == nil, "failed to render the console's index page: %v", err)
	delete(s.files, "index.html")
	s.index = pack("text/html; charset=utf-8", page.Bytes())
	return s
}

// description is what the console's JavaScript knows about a protocol.
type description struct {
	ID         interop.Protocol  `json:"id"`
	Product    string            `json:"product"`
	VHosts     bool              `json:"vhosts"`
	Topics     bool              `json:"topics"`
	ResetsIdle bool              `json:"resets_idle"`
	Modes      []interop.Mode    `json:"modes,omitempty"`
	Listeners  map[string]string `json:"listeners"` // titles, by the keys of a node's addresses

	Shared     bool                 `json:"shared"` // its clients can use topics of other protocols
	TopicForms *protocol.TopicForms `json:"topic_forms,omitempty"`

	GroupsEndpoint  string `json:"groups_endpoint,omitempty"`
	BrokersEndpoint string `json:"brokers_endpoint,omitempty"`
	TagHeader       string `json:"tag_header,omitempty"`
}

// protocols returns the descriptions of all protocols as JSON, in the order of registration.
func protocols() string {
	var all []description
	for _, p := range protocol.All() {
		d := description{p.Protocol, p.Product, p.VHosts, !p.Single, p.ResetsIdle, p.Modes, map[string]string{},
			p.Shared != "", p.TopicForms, p.GroupsEndpoint, p.BrokersEndpoint, p.TagHeader}
		defaults := p.Settings(func(port int) string { return ":" + strconv.Itoa(port) })
		for _, l := range defaults.Listeners(&protocol.Node{}) {
			if l.Key != "" && l.Title != "" {
				d.Listeners[l.Key] = l.Title
			}
		}
		all = append(all, d)
	}
	b, err := json.Marshal(all)
	core.Assert(err == nil, "failed to encode strings as JSON: %v", err)
	return string(b)
}

// kindOf gives a file's type, whatever the machine's own tables say.
func kindOf(name string) string {
	switch path.Ext(name) {
	case ".js":
		return "text/javascript; charset=utf-8"
	case ".css":
		return "text/css; charset=utf-8"
	case ".svg":
		return "image/svg+xml"
	case "":
		return "text/plain; charset=utf-8"
	}
	return mime.TypeByExtension(path.Ext(name))
}

func pack(kind string, b []byte) file {
	var zip bytes.Buffer
	w, _ := gzip.NewWriterLevel(&zip, gzip.BestCompression) // a known level
	_, _ = w.Write(b)                                       // into memory
	_ = w.Close()
	return file{kind, b, zip.Bytes()}
}
