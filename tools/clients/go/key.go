package holdfast

import (
	"crypto/sha256"
	"fmt"
)

// Key returns one path component for any string, as in "pages/" + Key(url). Different strings give
// different results, which are the same in every client and have no special meaning on a mount.
// Unsafe bytes become %XX, and a result of over 255 bytes is shortened with its SHA-256.
func Key(text string) string {
	if text == "" {
		return "%"
	}
	var name []byte
	for i, c := range []byte(text) {
		special := i == 0 && (c == '.' || c == '-') || text[i:] == ".lock" || text[i:] == ".lck"
		if !special && (isPortable(rune(c)) || c == ':') {
			name = append(name, c)
		} else {
			name = fmt.Appendf(name, "%%%02X", c)
		}
	}
	if len(name) > 255 {
		return fmt.Sprintf("%s~%x", name[:190], sha256.Sum256(name))
	}
	return string(name)
}

// isPortable reports whether c is in the POSIX portable filename character set.
func isPortable(c rune) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '_' || c == '.' || c == '-'
}
