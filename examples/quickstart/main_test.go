package main

func Example() {
	main()
	// Output: billed 700 cents for order-42
}
