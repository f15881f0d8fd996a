// Package ordered provides a map that can be read in the order of its keys. Packages catalog and node use it for the
// names of streams and the keys of documents.
package ordered
