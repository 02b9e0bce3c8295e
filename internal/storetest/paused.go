package storetest

func testPausedTopics(*Fixture) {}
