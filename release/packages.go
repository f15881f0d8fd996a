package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	_ "github.com/goreleaser/nfpm/v2/deb" // registers itself
	"github.com/goreleaser/nfpm/v2/files"
	_ "github.com/goreleaser/nfpm/v2/rpm" // likewise
)

// packages makes a deb and an rpm: the programs, a configuration that stays when it was changed,
// and a service that runs as a user of its own.
func (r *release) packages(p platform, dir string, kinds ...string) (made []string, err error) {
	file := func(from, to, kind string, mode fs.FileMode) *files.Content {
		return &files.Content{Source: from, Destination: to, Type: kind,
			FileInfo: &files.ContentFileInfo{Mode: mode, MTime: r.date}}
	}
	own := func(name string) string { return filepath.Join("files", name) }
	shared, err := r.shared(dir)
	if err != nil {
		return nil, err
	}
	manual, err := r.manual(dir)
	if err != nil {
		return nil, err
	}
	info := func(kind string) *nfpm.Info {
		i := &nfpm.Info{Name: "trine", Arch: p.arch, Platform: p.os, Version: r.version, Section: "net",
			Maintainer: "The Trine authors <trine@localhost>", License: "Apache-2.0", MTime: r.date,
			Description: "Message broker for RabbitMQ, Kafka, RocketMQ, MQTT and STOMP clients"}
		i.Contents = files.Contents{
			file(filepath.Join(dir, "trine"), "/usr/bin/trine", "", 0o755),
			file(filepath.Join(dir, "trine-drill"), "/usr/bin/trine-drill", "", 0o755),
			file(own("trine.service"), "/usr/lib/systemd/system/trine.service", "", 0o644),
			file(own("trine-haproxy.service"), "/usr/lib/systemd/system/trine-haproxy.service", "", 0o644),
			file(own("trine-backup.service"), "/usr/lib/systemd/system/trine-backup.service", "", 0o644),
			file(own("trine-backup.timer"), "/usr/lib/systemd/system/trine-backup.timer", "", 0o644),
			file(own("trine.toml"), "/usr/share/trine/trine.toml", "", 0o644),
		}
		// dpkg asks what to do if both the user and the package have changed a file, so postinstall copies it instead.
		if kind == "rpm" {
			i.Contents = append(i.Contents, file(own("trine.toml"), "/etc/trine/trine.toml", files.TypeConfigNoReplace, 0o644))
		}
		for _, e := range manual {
			i.Contents = append(i.Contents, file(e.from, "/usr/share/doc/trine/"+e.to, "", 0o644))
		}
		for from, to := range shared {
			if kind == "deb" { // whose zsh looks elsewhere
				to = strings.Replace(to, "zsh/site-functions", "zsh/vendor-completions", 1)
			}
			i.Contents = append(i.Contents, file(from, to, "", 0o644))
		}
		i.Depends = []string{map[string]string{"deb": "passwd", "rpm": "/usr/sbin/useradd"}[kind]} // for postinstall
		i.Scripts = nfpm.Scripts{PostInstall: own("postinstall"), PreRemove: own("preremove"), PostRemove: own("postremove")}
		return nfpm.WithDefaults(i)
	}
	for _, kind := range kinds {
		pack, err := nfpm.Get(kind)
		if err != nil {
			return nil, err
		}
		i := info(kind)
		if err := nfpm.PrepareForPackager(i, kind); err != nil {
			return nil, err
		}
		name := r.path("%s", pack.ConventionalFileName(i))
		f, err := os.Create(name)
		if err != nil {
			return nil, err
		}
		err = pack.Package(i, f)
		if end := f.Close(); err == nil {
			err = end
		}
		if err != nil {
			return nil, err
		}
		made = append(made, name)
	}
	return made, nil
}

// testPackage builds the deb from an existing binary. It has the real services and scripts, but no man pages and an
// empty trine-drill.
func (r *release) testPackage(program string) error {
	dir, err := os.MkdirTemp("", "trine-release-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	binary, err := os.ReadFile(program)
	err = errors.Join(err, r.identify(), os.MkdirAll(r.out, 0o755), os.Mkdir(filepath.Join(dir, "share"), 0o755),
		os.WriteFile(filepath.Join(dir, "trine"), binary, 0o755), os.WriteFile(filepath.Join(dir, "trine-drill"), nil, 0o755),
		r.licences(filepath.Join(dir, "LICENSES")))
	if err == nil {
		_, err = r.packages(platform{"linux", runtime.GOARCH}, dir, "deb")
	}
	return err
}

// shared returns man pages, compressed as distributions have them, and completions, each with its place.
func (r *release) shared(dir string) (map[string]string, error) {
	all, err := under(dir, "share")
	if err != nil {
		return nil, err
	}
	places := map[string]string{}
	for _, e := range all {
		from, file, to := e.from, e.to, "/usr/"+e.to
		if strings.Contains(file, "/man/") {
			b, err := os.ReadFile(from)
			if err != nil {
				return nil, err
			}
			var zipped bytes.Buffer
			w, _ := gzip.NewWriterLevel(&zipped, gzip.BestCompression) // there is this level
			if _, err := w.Write(b); err != nil {
				return nil, err
			}
			if err := w.Close(); err != nil {
				return nil, err
			}
			from = filepath.Join(dir, filepath.Base(file)+".gz")
			to += ".gz"
			if err := os.WriteFile(from, zipped.Bytes(), 0o644); err != nil {
				return nil, err
			}
		}
		places[from] = to
	}
	return places, nil
}
