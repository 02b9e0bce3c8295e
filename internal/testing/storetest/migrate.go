package storetest

import (
	"fmt"
	"slices"
	"sync"
)

// testMigrateRaced starts several migrations at once. Each step must be applied once.
func testMigrateRaced(f *Fixture) {
	start := make(chan struct{})
	applied := make([][]int, 8)
	errs := make([]error, 8)
	var wg sync.WaitGroup
	for i := range 8 {
		db := f.Open(f.DSN)
		f.OK(db.PingContext(f.Context()))
		wg.Go(func() {
			<-start
			applied[i], errs[i] = f.Store.Migrate(f.Context(), db)
		})
	}
	close(start)
	wg.Wait()
	for _, err := range errs {
		f.OK(err)
	}
	var all []int
	for _, step := range f.Store.Steps() {
		all = append(all, step.Version)
	}
	f.Is("versions applied", slices.Sorted(slices.Values(slices.Concat(applied...))), all)
	f.Is("lanes", f.Count(`SELECT COUNT(*) FROM {lane}`), Lanes)
}

// testLanes creates an outbox with n lanes.
func testLanes(f *Fixture, n int) {
	f.Tables.Lanes = n
	f.Bind()
	f.Migrate()
	f.Is("lanes", f.Count(`SELECT COUNT(*) FROM {lane} WHERE lane BETWEEN 0 AND {arg}`, n-1), n)
}

// testNewerSchema checks that Migrate leaves alone a later schema that still serves this program.
func testNewerSchema(f *Fixture) {
	check := func(want string) {
		f.Helper()
		found := f.Inspect()
		applied, err := f.Store.Migrate(f.Context(), f.DB)
		f.OK(err)
		f.Is("version, serves, problems, applied", fmt.Sprint(found.Version, found.Serves, found.Problems, applied), want)
	}
	check(fmt.Sprint(len(f.Store.Steps()), " 3 [] []"))
	f.Exec(`UPDATE {meta} SET version = 4`)
	f.Exec(`{record step 9}`)
	check("9 4 [] []")
	check("9 4 [] []")
}
