package sqltx

import "context"

type idKey struct{}

// AskID returns a context that asks an optional.Tracker to store its transaction's id in id.
func AskID(ctx context.Context, id *int64) context.Context {
	return context.WithValue(ctx, idKey{}, id)
}

// AskedID returns where to store the transaction's id, or nil if nobody has asked for it.
func AskedID(ctx context.Context) *int64 {
	id, _ := ctx.Value(idKey{}).(*int64)
	return id
}
