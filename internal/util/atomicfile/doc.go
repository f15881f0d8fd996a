// Package atomicfile replaces a file so that readers, and a crash, find either its old or its new contents. Start at
// [Write]. To inspect or change the new file before it gets its name, use [Stage] and [Commit].
package atomicfile
