// Package tier keeps the history of logs in an object store. The core knows which offsets are in which object
// ([core.Manifest]), and this package does all the I/O. Every node runs one [Service]. Start with service.go.
//
// The service has two parts, each with its own lock. The reader (read.go, find.go, cache.go) completes the reads and
// lookups that the core refers to the bucket, on the node that asked. The keeper (keeper.go) works on the streams that
// this node leads:
//
//	upload.go     writes objects, and adds them to the manifest
//	throttle.go   slows the producers while uploads cannot keep up
//	retention.go  expires objects, releases the disks' copies, and moves old objects into an index
//	sweep.go      deletes objects that no manifest lists, and finds missing ones
//	bucket.go     checks that the bucket is available
//	marker.go     checks that it is the right one, and that no copy of the cluster uses it
//	hold.go       keeps unknown objects for a week after the cluster was restored from a snapshot
//
// Both parts report the objects that they cannot read (damage.go), and the cluster metadata keeps that list
// (damagerecord.go).
//
// # Safety
//
//   - An object is written before the manifest lists it, and deleted only after the manifest has stopped listing it.
//   - Names are never reused. A repair writes the same bytes under the same name.
//   - The disks release records only after the keeper has read their object's footer back.
//   - A sweep lists the bucket first, and reads the committed manifest afterward. It deletes only objects that this
//     manifest can never accept, so a delayed deletion is harmless.
//
// The package reads no clock and starts no goroutine except through a [Runtime], so the simulator runs it unchanged.
// Package s3 implements the [Store]. docs/internals/FORMAT.md specifies the objects.
package tier
