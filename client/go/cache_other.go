//go:build !unix

package meridian

import (
	"os"
	"path/filepath"
)

// isOpenToOthers is false: files of these systems have no permissions for other users.
func isOpenToOthers(os.FileInfo) bool { return false }

func isOwn(os.FileInfo) bool { return true }

func isSameVolume(a, b string) bool { return filepath.VolumeName(a) == filepath.VolumeName(b) }

// syncFolder does nothing: these systems cannot flush a folder.
func syncFolder(string) error { return nil }
