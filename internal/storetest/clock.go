package storetest

func testClockSetBack(*Fixture) {}
