package freeport

import (
	"net"
	"runtime"
	"testing"
)

func TestReservedPortIsFreeOnlyForItsOwner(t *testing.T) {
	port := For(t)
	runtime.GC()
	if claim(t.Context(), port) == nil {
		t.Errorf("port %d was reserved twice", port)
	}
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", Address(port))
	if err != nil {
		t.Fatal(err)
	}
	_ = l.Close()
}
