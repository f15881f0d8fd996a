// Package filecache opens, flushes and removes segments, packs and kept files, and assigns their numbers. It also pins log
// files, so that readers can treat all files alike.
//
//	        Pin            Release          beyond FilesMax
//	closed ─────▶ pinned ◀─────────▶ idle ─────────────────▶ closed
//	                │ MarkObsolete, and the last Release
//	                ▼
//	             removed
//
// # Invariants
//
//   - A pinned file is not closed, removed or reused. To read a part safely, pin its file before releasing the index
//     lock.
//   - The cache's lock is never held during I/O.
//   - A file number is never assigned twice.
package filecache
