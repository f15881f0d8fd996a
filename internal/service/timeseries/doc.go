// Package timeseries stores one node's samples of the last 24 hours, for the charts of the console.
//
// Package monitor passes all current values to [Store.Record] every five seconds, and reads them back with
// [Store.Query]. The store keeps averages at each of the [Resolutions]. It stores a point only when a value changes,
// so an idle series needs almost no memory and causes no writes.
//
// [Store.Persist] saves the samples to a file, which docs/internals/FORMAT.md describes. The file is disposable: if it is
// missing, corrupt or cannot be written, only the charts are affected. Start reading at store.go.
package timeseries
