// Package boards lets tests check that a Prometheus metrics page has the metrics that public dashboards query.
// [Read] loads a list of the expected names, types and labels, and [Missing] returns those that a page lacks.
package boards
