package holdfast

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// ownerPrefix starts the owner IDs, PROGRAM@HOST-PID-RANDOM, from which the CLI and the web UI name a
// holder. An ID has at most 78 bytes, which is the longest that a gateway stores unchanged.
var ownerPrefix = func() string {
	program := ""
	if len(os.Args) > 0 {
		program = filepath.Base(os.Args[0])
	}
	host, _ := os.Hostname()
	return fmt.Sprintf("%.20s@%.32s-%d-", portable(program), portable(host), os.Getpid())
}()

func portable(name string) string {
	if name == "" {
		return "_"
	}
	return strings.Map(func(c rune) rune {
		if isPortable(c) {
			return c
		}
		return '_'
	}, name)
}
