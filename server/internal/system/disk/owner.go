package disk

// OnlyRootCanUse reports whether a process of root would lose the use of another user's directory, or of one of the
// named subdirectories, by becoming that user. It changes the process's user for a moment.
func OnlyRootCanUse(path string, subdirs ...string) bool {
	return startedAsRoot && onlyRootCanUse(path, subdirs)
}
