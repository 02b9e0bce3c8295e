// Package sqlstore holds the code that the engines' stores share: running statements,
// scanning rows, choosing which rows to read, and the steps of a requeue, a discard and a
// replay.
//
// It contains no SQL and knows no engine. Each engine keeps its statements, its locking
// and its handling of errors.
package sqlstore
