package postgres

// firstShelfSQL is the start of shelf 0; see [dialect.ShelfStart].
const firstShelfSQL = `timestamptz '2110-01-01 00:00:00+00'`

// dueSomeSQL reports whether the lane has a parked row that is due.
const dueSomeSQL = `((SELECT p.pos FROM {parked} AS p, ` + thousandSQL + ` WHERE p.lane = l.lane AND p.state = 'retry'
          AND p.available_at <= statement_timestamp()
        ORDER BY p.available_at LIMIT 1) IS NOT NULL
    OR (SELECT p.pos FROM {parked} AS p, ` + thousandSQL + ` WHERE p.lane = l.lane AND p.state = 'scheduled'
          AND p.available_at <= statement_timestamp()
        ORDER BY p.available_at LIMIT 1) IS NOT NULL)`
