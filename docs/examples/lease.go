// Hold a lease while processing the lines of standard input.
// Usage: go build lease.go && ./lease PATH SECONDS NOTE
package main

import (
	"bufio"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
)

func main() {
	path, seconds, note := os.Args[1], os.Args[2], os.Args[3]
	lease, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if errors.Is(err, os.ErrExist) {
		report, _ := os.ReadFile(path) // Fails if the holder has just released the lease.
		for _, line := range strings.Split(string(report), "\n") {
			if key, value, _ := strings.Cut(line, "="); key == "owner" {
				fmt.Println("held by", value)
			}
		}
		os.Exit(75)
	} else if err != nil {
		log.Fatal(err)
	}
	defer lease.Close()
	send := func(words ...any) {
		if _, err := fmt.Fprintln(lease, words...); err != nil {
			log.Printf("lost %s: %v", path, err)
			os.Exit(79)
		}
	}
	send(note)
	send("renew", seconds+"s")
	for items := bufio.NewScanner(os.Stdin); items.Scan(); {
		send("renew")
		fmt.Println("processed", items.Text())
	}
	send("release")
}
