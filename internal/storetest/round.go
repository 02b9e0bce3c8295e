package storetest

func testReadRound(*Fixture) {}

func testSettleRound(*Fixture) {}
