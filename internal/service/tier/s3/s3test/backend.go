package s3test

import (
	"bytes"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/johannesboyne/gofakes3"
)

// backend stores the objects of one bucket, in memory or in files. Of gofakes3's own backends, the one for files
// cannot page its lists.
type backend struct {
	gofakes3.Backend // nil: Trine needs no other requests than those below

	dir         string
	mu          sync.Mutex
	objects     map[string]*object
	recordReads int
}

// object is immutable. Its content is in data or in a file.
type object struct {
	data     []byte
	file     string
	size     int64
	hash     []byte
	metadata map[string]string
}

func (b *backend) BucketExists(name string) (bool, error) { return name == Bucket, nil }

func (b *backend) PutObject(_, key string, metadata map[string]string, body io.Reader, size int64, _ *gofakes3.PutConditions) (
	result gofakes3.PutObjectResult, err error) {
	o := &object{size: size, metadata: metadata}
	if o.data, err = gofakes3.ReadAll(body, size); err != nil {
		return result, err
	}
	sum := md5.Sum(o.data)
	if o.hash = sum[:]; b.dir != "" {
		f, err := os.CreateTemp(b.dir, "object-")
		if err != nil {
			return result, err
		}
		_, err = f.Write(o.data)
		if err = errors.Join(err, f.Close()); err != nil {
			return result, err
		}
		o.file, o.data = f.Name(), nil
	}
	b.replace(key, o)
	return result, nil
}

// replace stores an object, or deletes it if o is nil.
func (b *backend) replace(key string, o *object) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if old := b.objects[key]; old != nil && old.file != "" {
		os.Remove(old.file)
	}
	if b.objects[key] = o; o == nil {
		delete(b.objects, key)
	}
}

func (b *backend) GetObject(_, key string, request *gofakes3.ObjectRangeRequest) (*gofakes3.Object, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	o := b.objects[key]
	if o == nil {
		return nil, gofakes3.KeyNotFound(key)
	}
	part, err := request.Range(o.size)
	if err != nil {
		return nil, err
	}
	start, length := int64(0), o.size
	if part != nil {
		start, length = part.Start, part.Length
	}
	if strings.HasSuffix(key, ".log") && start+length < o.size { // the footer is at the end
		b.recordReads++
	}
	result := &gofakes3.Object{Name: key, Metadata: o.metadata, Size: o.size, Hash: o.hash, Range: part}
	if o.file == "" {
		result.Contents = io.NopCloser(bytes.NewReader(o.data[start : start+length]))
		return result, nil
	}
	f, err := os.Open(o.file)
	result.Contents = struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(f, start, length), f}
	return result, err
}

func (b *backend) corrupt(key string) error {
	o, err := b.GetObject(Bucket, key, nil)
	if err != nil {
		return fmt.Errorf("corrupt %s: %w", key, err)
	}
	defer o.Contents.Close()
	data, err := io.ReadAll(o.Contents)
	if err == nil && len(data) > 0 {
		data[len(data)/2] ^= 0xff
		_, err = b.PutObject(Bucket, key, o.Metadata, bytes.NewReader(data), o.Size, nil)
	}
	return err
}

func (b *backend) DeleteMulti(_ string, keys ...string) (result gofakes3.MultiDeleteResult, err error) {
	for _, key := range keys {
		b.replace(key, nil)
		result.Deleted = append(result.Deleted, gofakes3.ObjectID{Key: key})
	}
	return result, nil
}

// sorted returns the objects whose keys begin with prefix and are greater than after.
func (b *backend) sorted(prefix, after string) (found []*gofakes3.Content) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for key, o := range b.objects {
		if strings.HasPrefix(key, prefix) && key > after {
			found = append(found, &gofakes3.Content{Key: key, Size: o.size, ETag: gofakes3.FormatETag(o.hash)})
		}
	}
	slices.SortFunc(found, func(x, y *gofakes3.Content) int { return strings.Compare(x.Key, y.Key) })
	return found
}

func (b *backend) ListBucket(_ string, prefix *gofakes3.Prefix, page gofakes3.ListBucketPage) (*gofakes3.ObjectList, error) {
	list, last, lastDirectory := gofakes3.NewObjectList(), "", ""
	for _, c := range b.sorted(prefix.Prefix, page.Marker) {
		directory := ""
		if name, _, found := strings.Cut(c.Key[len(prefix.Prefix):], prefix.Delimiter); found && prefix.Delimiter != "" {
			directory = prefix.Prefix + name + prefix.Delimiter
		}
		switch {
		case directory != "" && directory == lastDirectory:
		case int64(len(list.Contents)+len(list.CommonPrefixes)) == page.MaxKeys:
			list.IsTruncated, list.NextMarker = true, last
			return list, nil
		case directory != "":
			list.AddPrefix(directory)
		default:
			list.Add(c)
		}
		last, lastDirectory = c.Key, directory
	}
	return list, nil
}
