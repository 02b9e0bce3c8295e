package ora

import (
	"bytes"
	"fmt"
	"strconv"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/outbox-suite/outbox/internal/testing/standin/ora/tns"
)

// longestRaw is the largest RAW that every server accepts in SQL.
const longestRaw = 2000

// params are the arguments of one execution.
type params struct {
	values  [][]byte
	oids    []uint32
	formats []int16
}

// bind returns the arguments of each execution of a statement with so many binds.
func bind(args [][]tns.Value, binds int) ([]params, error) {
	list := make([]params, len(args))
	for i, row := range args {
		if len(row) != binds {
			return nil, ora(1008, fmt.Sprintf("%d arguments for %d binds", len(row), binds))
		}
		for _, v := range row {
			if v.Type == tns.Raw && len(v.Data) > longestRaw {
				return nil, ora(1461, "a RAW holds 2,000 bytes: bind a LOB")
			}
			list[i].add(v)
		}
	}
	return list, nil
}

func (p *params) add(v tns.Value) {
	var (
		oid    uint32
		format int16
	)
	switch v.Type {
	case tns.Number:
		oid = pgtype.Int8OID // a numeric would keep PostgreSQL from using an index on a bigint
		if _, err := strconv.ParseInt(string(v.Data), 10, 64); err != nil && len(v.Data) > 0 {
			oid = pgtype.NumericOID
		}
	case tns.Text, tns.Clob:
		v.Data, oid = bytes.ReplaceAll(v.Data, []byte{0}, []byte("\ufdd0")), pgtype.TextOID // see plsql.sql
	case tns.Raw, tns.Blob:
		oid, format = pgtype.ByteaOID, pgtype.BinaryFormatCode
	case tns.TimestampTZ:
		oid = pgtype.TimestamptzOID
	default: // NULL, of the type that the statement needs
	}
	if len(v.Data) == 0 {
		v.Data = nil
	}
	p.values, p.oids, p.formats = append(p.values, v.Data), append(p.oids, oid), append(p.formats, format)
}
