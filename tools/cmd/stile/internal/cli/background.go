package cli

// inBackground lets the caller stop waiting for a function that nothing can interrupt, such as a read or a write.
func inBackground[T any](f func() T) <-chan T {
	result := make(chan T, 1)
	go func() { result <- f() }()
	return result
}
