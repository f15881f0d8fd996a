// Package settings tests that an object whose setting was changed behaves like one that was created with the new value,
// even if nodes fail during the change.
//
// The tests form a matrix. A row (row_test.go) has a setting, a value, and a probe that detects the effect of the value.
// A column (columns_test.go) is what happens to the cluster during the change. Each row runs twice in a column: in
// ROW/set, an object gets the value and must show the effect; in ROW/removed, an object loses both. The column "created"
// changes nothing, which shows that these are the results of objects that were created in their final state.
//
// coverage_test.go compares the rows with the broker's own tables of settings.
package settings
