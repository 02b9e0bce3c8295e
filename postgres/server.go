package postgres

// Floors count only on the server, and in the copy of the tables, that they came from. Anywhere else a new row may lie
// below them, and later rows would overtake it. So every read compares the server's identity, and that must be cheap.
//
// The low 32 bits of an identity are the OID of the sequence behind ready.seq, so a read need not search the catalog for
// it. The high bits mix three values:
//
//   - The start time changes with a restart or a failover.
//   - The lane table's file changes when a backup is restored on the same server.
//   - The sequence's file changes when it is restarted.

// fromCounterSQL yields counter, the OID of the sequence behind ready.seq.
const fromCounterSQL = `
FROM CAST(pg_get_serial_sequence(pg_typeof(NULL::{ready})::text, 'seq')::regclass AS oid) AS counter`

// serverSQL is the server's identity, in a query that has fromCounterSQL. It is 1 if there is no sequence.
var serverSQL = `coalesce(` + identitySQL("counter::bigint") + `, 1)`

// identitySQL computes an identity from the sequence's OID. It is NULL if that sequence is gone.
func identitySQL(counter string) string {
	return `((date_part('epoch', pg_postmaster_start_time()) * 1000000)::bigint
    + hashtext(pg_relation_filepath(` + laneOID + `))
    + pg_relation_filenode(` + counter + `)::bigint) << 32 | (` + counter + `)`
}

// serverNowSQL computes the identity in a parameter anew. The two are equal as long as its floors count.
func serverNowSQL(parameter string) string { return identitySQL(parameter + `::bigint & 4294967295`) }

// withoutServer returns pairs for a replacer that leaves out the identity in polls and reads.
func withoutServer() (pairs []string) {
	for _, parameter := range []string{"$3", "$4", "$5"} {
		pairs = append(pairs, serverNowSQL(parameter), "0")
	}
	return pairs
}
