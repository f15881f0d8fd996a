// Package request defines what a front end can ask of a shard. Each request is a type with its arguments, its callback
// and its [Scope], from which package shard derives where and in which order it runs.
//
// # Invariants
//
//   - A callback is called at most once, and only after the step that completes its request.
//   - Requests for the same stream keep their order.
//   - The zero Scope is always correct, because it orders a request with all other work. It only costs parallelism.
package request
