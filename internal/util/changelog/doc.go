// Package changelog tells a reader which names have changed since it began to read. It keeps a change only while an
// earlier reader exists, and needs no call when a reader ends.
package changelog
