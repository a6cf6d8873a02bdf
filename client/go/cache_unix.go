//go:build unix

package meridian

import (
	"errors"
	"os"
	"syscall"
)

// isOpenToOthers reports whether other users than this one and root can change a file or folder.
func isOpenToOthers(found os.FileInfo) bool {
	detail, isKnown := found.Sys().(*syscall.Stat_t)
	return isKnown && isForeign(int(detail.Uid), os.Geteuid()) || found.Mode().Perm()&0o022 != 0
}

// isOwn reports whether a file belongs to the user of this program.
func isOwn(found os.FileInfo) bool {
	detail, isKnown := found.Sys().(*syscall.Stat_t)
	return isKnown && int(detail.Uid) == os.Geteuid()
}

// isForeign compares the owner of a file with the user of this program. Root can have a reason to use a folder of another user, such as
// one of the host in a container.
func isForeign(owner, own int) bool { return own != 0 && owner != 0 && owner != own }

func isSameVolume(a, b string) bool {
	device := func(path string) (uint64, bool) {
		found, err := os.Stat(path)
		if err != nil {
			return 0, false
		}
		detail, isKnown := found.Sys().(*syscall.Stat_t)
		if !isKnown {
			return 0, false
		}
		return uint64(detail.Dev), true //nolint:unconvert // has another type on other systems
	}
	first, isFirst := device(a)
	second, isSecond := device(b)
	return isFirst && isSecond && first == second
}

// syncFolder flushes the names in a folder, so that a renamed file survives a power failure.
func syncFolder(path string) error {
	folder, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(folder.Sync(), folder.Close())
}
