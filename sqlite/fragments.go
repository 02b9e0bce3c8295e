package sqlite

// now is the database's clock in Unix microseconds. SQLite counts milliseconds
// and stops the clock for the length of one statement.
const now = `(CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)`

// once wraps the expression now in a subquery, so that SQLite evaluates it once instead of per row.
const once = `(SELECT ` + now + `)`

// firstShelf is the start of shelf 0; see [dialect.ShelfStart].
const firstShelf = `4417977600000000`
