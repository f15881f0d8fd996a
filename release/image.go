package main

import (
	"archive/tar"
	"bytes"
	"encoding/pem"
	"io"
	"path/filepath"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// user is as whom the broker runs in a container: nobody's number on usual systems.
const user = "7400:7400"

// image makes a container image of the program alone: there is no shell in it.
func (r *release) image(p platform, dir string) (string, error) {
	layer, err := r.layer(dir)
	if err != nil {
		return "", err
	}
	img, err := mutate.Append(empty.Image, mutate.Addendum{Layer: layer,
		History: v1.History{Created: v1.Time{Time: r.date}, CreatedBy: "make dist", Author: "The Trine authors"}})
	if err != nil {
		return "", err
	}
	file, err := img.ConfigFile()
	if err != nil {
		return "", err
	}
	file = file.DeepCopy()
	file.OS, file.Architecture, file.Created = p.os, p.arch, v1.Time{Time: r.date}
	file.Config = v1.Config{
		Entrypoint: []string{"/trine"},
		Cmd:        []string{"serve"},
		User:       user,
		WorkingDir: "/data",
		Env:        []string{"PATH=/", "TRINE_IMAGE=1", "TRINE_CONFIG=/etc/trine/trine.toml"},
		Volumes:    map[string]struct{}{"/data": {}},
		ExposedPorts: map[string]struct{}{"5672/tcp": {}, "5552/tcp": {}, "9092/tcp": {}, "9876/tcp": {}, "10911/tcp": {},
			"8081/tcp": {}, "15672/tcp": {}, "15692/tcp": {}, "7400/tcp": {}},
		// Docker runs the first check only after one interval.
		Healthcheck: &v1.HealthConfig{Test: []string{"CMD", "/trine", "check", "--ready"},
			Interval: 3 * time.Second, Timeout: 5 * time.Second, Retries: 10},
		Labels: map[string]string{"org.opencontainers.image.title": "trine",
			"org.opencontainers.image.version":  r.version,
			"org.opencontainers.image.licenses": "Apache-2.0"},
	}
	if img, err = mutate.ConfigFile(img, file); err != nil {
		return "", err
	}
	tags := map[name.Tag]v1.Image{}
	for _, called := range []string{r.version, "latest"} { // deploy/ names the latter
		tag, err := name.NewTag("trine:" + called)
		if err != nil {
			return "", err
		}
		tags[tag] = img
	}
	to := r.path("trine-%s-image-%s.tar", r.version, p.arch)
	return to, tarball.MultiWriteToFile(to, tags)
}

// layer has the program, its configuration, and directories that every user may write to. New volumes and tmpfs mounts
// inherit that mode, so they work with any --user.
func (r *release) layer(dir string) (v1.Layer, error) {
	var b bytes.Buffer
	t := tar.NewWriter(&b)
	for _, d := range []struct {
		name string
		uid  int
		mode int64
	}{{"etc/", 0, 0o755}, {"etc/ssl/", 0, 0o755}, {"etc/ssl/certs/", 0, 0o755}, {"etc/trine/", 0, 0o755},
		{"data/", 7400, 0o1777}, {"tmp/", 7400, 0o1777}} {
		err := t.WriteHeader(&tar.Header{Name: d.name, Mode: d.mode, Uid: d.uid, Gid: d.uid, ModTime: r.date,
			Typeflag: tar.TypeDir})
		if err != nil {
			return nil, err
		}
	}
	if err := r.addFile(t, filepath.Join(dir, "trine"), "trine", 0o755); err != nil {
		return nil, err
	}
	link := &tar.Header{Name: "rabbitmq-diagnostics", Linkname: "trine", Mode: 0o777, ModTime: r.date, Typeflag: tar.TypeSymlink}
	if err := t.WriteHeader(link); err != nil {
		return nil, err
	}
	if err := r.addFile(t, "files/container.toml", "etc/trine/trine.toml", 0o644); err != nil {
		return nil, err
	}
	if err := r.addBytes(t, rootCertificates(), "etc/ssl/certs/ca-certificates.crt", 0o644); err != nil {
		return nil, err
	}
	for _, text := range r.licenseFiles(dir) {
		if err := r.addFile(t, text, filepath.Base(text), 0o644); err != nil {
			return nil, err
		}
	}
	if err := t.Close(); err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(b.Bytes())), nil
	})
}

// rootCertificates returns Mozilla's root certificates, which a node needs for buckets and OAuth providers. They come
// from a module, so the image does not depend on the machine that builds it.
func rootCertificates() (text []byte) {
	for root := range bundle.Roots() {
		if root.Constraint == nil { // a PEM file cannot express a partial distrust
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}
