package crash

// forbidCore does nothing, because Go turns Windows Error Reporting off unless GOTRACEBACK is wer.
func forbidCore() {}
