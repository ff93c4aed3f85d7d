// Package compat checks that programs written against a release keep working (make compat).
//
// testdata/RELEASE holds the public surface of that release, one sorted line per item. The current build may add lines but must not
// lose or change one. JSON keys are pinned per struct; lostKeys says how a renamed struct is recognised. A new importable package must
// be imported by another top-level folder, or it belongs below internal/. To pin a new release, run this on its commit:
//
//	make compat RECORD=<commit>
//
// That also stores the data directories which TestReleasedDataOpens in integration/loops opens.
package compat
