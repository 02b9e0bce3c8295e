// Package orderpb holds the example's Protobuf message.
package orderpb

//go:generate protoc --go_out=. --go_opt=paths=source_relative order.proto
