package s3test

import (
	"bytes"
	"io"
	"net/http"
	"time"
)

// Put stores an object. Unlike those from [Server.Keys], the key is relative to the bucket, so it can be outside Prefix.
func (s *Server) Put(key string, data []byte) error {
	metadata := map[string]string{"Last-Modified": time.Now().UTC().Format(http.TimeFormat)}
	_, err := s.backend.PutObject(Bucket, key, metadata, bytes.NewReader(data), int64(len(data)), nil)
	return err
}

// Get returns an object. The key is as in [Server.Put].
func (s *Server) Get(key string) ([]byte, error) {
	o, err := s.backend.GetObject(Bucket, key, nil)
	if err != nil {
		return nil, err
	}
	defer o.Contents.Close()
	return io.ReadAll(o.Contents)
}
