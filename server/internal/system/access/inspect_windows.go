package access

// inspect finds nothing, because the advice is about the owners and modes of Unix.
func inspect(use, string, string) (r refusal, found bool) { return refusal{}, false }
