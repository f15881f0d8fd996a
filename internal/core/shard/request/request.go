package request

import "trine/internal/core/shard/step"

type (
	// Request is a pointer to one of the types in this package.
	Request = step.Request
	// Scope says which work a request is ordered with.
	Scope = step.Scope
)
