// Package optional holds the optional interfaces that only the built-in engines have. Package dialect
// holds those that any engine may implement. An interface starts here, where it can still change, and
// moves to dialect once it has settled. docs/writing-an-engine.md says what an engine lacks without each.
//
// Find a store's interface with dialect.As, and a dialect's with a type assertion.
package optional
