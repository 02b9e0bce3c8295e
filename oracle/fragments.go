package oracle

// now is the time in UTC, and epoch the Unix epoch.
const (
	now   = `SYS_EXTRACT_UTC(SYSTIMESTAMP)`
	epoch = `TIMESTAMP '1970-01-01 00:00:00'`
)

// later and ago offset now by microseconds, and instant converts Unix microseconds. NULL
// gives NULL. NUMTODSINTERVAL takes fewer than 2^31 seconds, so instant counts from 2000
// and lasts until 2068 instead of 2038.
const (
	interval = `NUMTODSINTERVAL(? / 1000000, 'SECOND')`
	later    = now + ` + ` + interval
	ago      = now + ` - ` + interval
	instant  = `TIMESTAMP '2000-01-01 00:00:00' + NUMTODSINTERVAL((? - 946684800000000) / 1000000, 'SECOND')`
)

// muchLater and farInstant are like later and instant, but count minutes and so reach any due time. A fraction of a
// minute may be off by a nanosecond, until a column rounds it. So only whole minutes may be compared.
const (
	longInterval = `NUMTODSINTERVAL(? / 60000000, 'MINUTE')`
	muchLater    = now + ` + ` + longInterval
	farInstant   = epoch + ` + ` + longInterval
)

// firstShelf is the start of shelf 0; see [dialect.ShelfStart].
const firstShelf = `TIMESTAMP '2110-01-01 00:00:00'`

// waitForLock gives up after ten seconds (ORA-30006). Otherwise a process paused in a
// transaction would block others forever.
const waitForLock = `
FOR UPDATE WAIT 10`
