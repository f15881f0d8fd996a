// Package request describes the requests of RocketMQ's remoting protocol. Each component that handles requests has a
// table named Requests, with one [Row] for each request code. To add a request, write its handler and add a row.
//
// # Invariants
//
//   - A handler runs only after package conn has checked the row's permission and started its audit record.
//   - A row without a permission is for administrators, and so is a code without a row.
//   - A code has at most one row. The root package panics at startup otherwise.
package request
