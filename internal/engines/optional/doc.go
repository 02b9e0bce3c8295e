// Package optional holds the optional interfaces that only the built-in engines have. Package dialect
// holds those that any engine may implement. No guarantee may depend on this package: its interfaces add only
// speed or an operator's tool, and can still change. docs/internals/writing-an-engine.md says what an engine lacks without each.
//
// It also holds [SQL], in which an engine gives shared code its fragments of SQL and its callbacks.
//
// Package engine finds a store's interfaces. Find a dialect's with a type assertion.
package optional
